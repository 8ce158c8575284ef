package fsm

import (
	"bytes"
	"strconv"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

var userRoles = []model.Role{model.RoleClient, model.RoleAdmin, model.RoleViewer, model.RoleCaller}

func tokenFor(name, secret string) *command.TokenCreate {
	return &command.TokenCreate{Hash: secretHash(secret), Name: name, Role: model.RoleClient}
}

func codeFor(name, secret string) *command.TokenCreate {
	b := tokenFor(name, secret)
	b.Join = true
	return b
}

func withRole(role model.Role, b *command.TokenCreate) *command.TokenCreate {
	b.Role = role
	return b
}

func forAnHour(b *command.TokenCreate) *command.TokenCreate {
	b.TTLMS = hourMS
	return b
}

func forSameUser(b *command.TokenCreate) *command.TokenCreate {
	b.SameUser = true
	return b
}

func revoking(target string) *command.TokenRevoke { return &command.TokenRevoke{Target: target} }

func redeeming(code string) *command.TokenExchange {
	return &command.TokenExchange{Code: secretHash(code), Hash: secretHash("token of " + code)}
}

// aDayLater is a step of afterSteps, by which all join codes and limited tokens have been deleted.
type aDayLater struct{}

// afterSteps returns a cluster with an issuer that has accepted the commands.
func afterSteps(t *testing.T, steps ...any) *log {
	l := box(t)
	l.ok(addStaff)
	for _, step := range steps {
		if step == (aDayLater{}) {
			l.advanceMS(dayMS)
			step = &command.JobPrune{}
		}
		l.ok(step)
	}
	return l
}

func TestARevokedNameIsRefusedToNewcomers(t *testing.T) {
	group := &command.GroupSet{Name: "vision", Add: []string{"zoe"}}
	owned, shared := llm(gpus(1, 0, 0)), llm(gpus(1, 0, 0))
	owned.Identity, shared.Share = model.UserScope("zoe"), []string{"zoe"}
	for name, steps := range map[string][]any{
		"no token, but a service":        {owned, revokeZoe},
		"no token, but a shared service": {shared, revokeZoe},
		"by name":                        {tokenFor("zoe", "a"), tokenFor("zoe", "b"), revokeZoe},
		"by ID":                          {tokenFor("zoe", "a"), tokenFor("zoe", "b"), revoking("t-2"), revoking("t-1")},
		"an administrator":               {withRole(model.RoleAdmin, tokenFor("zoe", "a")), revokeZoe},
		"a viewer":                       {withRole(model.RoleViewer, tokenFor("zoe", "a")), revokeZoe},
		"a caller":                       {withRole(model.RoleCaller, tokenFor("zoe", "a")), revokeZoe},
		"a join code remains":            {tokenFor("zoe", "a"), codeFor("zoe", "b"), revoking("t-1")},
		"a host has the name":            {tokenFor("zoe", "a"), withRole(model.RoleAgent, tokenFor("zoe", "b")), revoking("t-1")},
		"a host gets the name":           {tokenFor("zoe", "a"), revokeZoe, withRole(model.RoleAgent, tokenFor("zoe", "b"))},
		"the user's code went unused":    {tokenFor("zoe", "a"), revokeZoe, forSameUser(codeFor("zoe", "b")), aDayLater{}},
		"expired, in a group":            {forAnHour(tokenFor("zoe", "a")), group, aDayLater{}, revokeZoe},
		"a sign-in by name":              {zoeSignsIn("a"), revokeZoe},
		"a sign-in by ID":                {zoeSignsIn("a"), revoking("t-1")},
		"an expired sign-in":             {zoeSignsIn("a"), aDayLater{}, revokeZoe},
		"unblocked, but not signed in":   {zoeSignsIn("a"), revokeZoe, unblockZoe},
		"the issuer was removed":         {zoeSignsIn("a"), &command.IssuerRemove{Name: "staff"}},
		"the user has got another name":  {zoeSignsIn("a"), rebind("zed", "1")},
	} {
		t.Run(name, func(t *testing.T) {
			l := afterSteps(t, steps...)
			for _, role := range userRoles {
				l.refused(command.NameRevoked, withRole(role, tokenFor("zoe", "new")))
				l.refused(command.NameRevoked, withRole(role, codeFor("zoe", "new")))
			}
			l.refused(command.NameRevoked, tokenFor("Zoe", "new"))
			l.ok(withRole(model.RoleAgent, tokenFor("zoe", "host")))
			l.ok(withRole(model.RoleController, codeFor("zoe", "controller")))
			l.ok(forSameUser(codeFor("zoe", "new")))
			l.ok(redeeming("new"))
			l.ok(codeFor("zoe", "second machine"))
		})
	}
}

func TestANameThatWasNotRevokedNeedsNoConfirmation(t *testing.T) {
	for name, steps := range map[string][]any{
		"expired":                   {forAnHour(tokenFor("zoe", "a")), aDayLater{}},
		"rotated, then expired":     {tokenFor("zoe", "a"), forAnHour(tokenFor("zoe", "b")), revoking("t-1"), aDayLater{}},
		"rotated with a join code":  {tokenFor("zoe", "a"), codeFor("zoe", "b"), revoking("t-1"), redeeming("b")},
		"returned, then expired":    {tokenFor("zoe", "a"), revokeZoe, forSameUser(forAnHour(tokenFor("zoe", "b"))), aDayLater{}},
		"an unused code":            {codeFor("zoe", "a"), revokeZoe},
		"a host":                    {withRole(model.RoleAgent, tokenFor("zoe", "a")), revokeZoe},
		"a controller":              {withRole(model.RoleController, codeFor("zoe", "a")), redeeming("a"), revokeZoe},
		"a user with another case":  {tokenFor("zoe", "a"), tokenFor("Zoe", "b"), revoking("Zoe")},
		"signed out":                {zoeSignsIn("a"), &command.TokenRevoke{Target: "t-1", SignOut: true}},
		"signed in after the block": {zoeSignsIn("a"), revokeZoe, unblockZoe, zoeSignsIn("b"), aDayLater{}},
	} {
		t.Run(name, func(t *testing.T) { afterSteps(t, steps...).ok(tokenFor("zoe", "new")) })
	}
}

func TestAUserWithJobsCanBeRevokedWithoutAToken(t *testing.T) {
	l := box(t)
	job := pinned("box:gpu0")
	job.Submitter = "zoe"
	l.loggedIn(submit(job))
	l.ok(revokeZoe)
	l.refused(command.NotFound, revokeZoe)
	l.refused(command.NameRevoked, tokenFor("zoe", "new"))
}

func TestRevokingANameInvalidatesItsJoinCodes(t *testing.T) {
	l := afterSteps(t, tokenFor("zoe", "a"), codeFor("zoe", "b"), revokeZoe)
	l.refused(command.InvalidJoinCode, redeeming("b"))
	l.refused(command.NotFound, revoking("nobody"))
}

func TestSingleSignOnCannotTakeARevokedName(t *testing.T) {
	l := box(t)
	l.ok(tokenFor("zoe", "a"))
	l.ok(revokeZoe)
	l.ok(addStaff) // no other record has the name by now
	l.refused(command.NameTaken, zoeSignsIn("b"))
	bind := &command.PersonSet{Name: "zoe", Issuer: "staff", Subject: "1"}
	l.refused(command.NameRevoked, bind)
	l.refused(command.NameRevoked, rebind("zoe", "1"))
	bind.SameUser = true
	l.ok(bind)
	l.ok(zoeSignsIn("b"))
}

func TestRevokedNamesAreRecordedFromTheirFeatureLevel(t *testing.T) {
	l := signedInAt(t, command.LevelRevokedNames-1)
	l.ok(revokeZoe)
	l.ok(tokenFor("ann", "a"))
	l.ok(revoking("ann"))
	l.ok(tokenFor("zoe", "b"))
	l.ok(revokeZoe)
	l.raiseTo(command.LevelRevokedNames)
	l.ok(tokenFor("ann", "c"))
	l.refused(command.NameRevoked, tokenFor("zoe", "d")) // the block of the sign-in was stored
}

func TestRevokedNamesSurviveSnapshotsAndBackups(t *testing.T) {
	l := afterSteps(t, tokenFor("ann", "a"), tokenFor("bob", "b"), revoking("ann"))
	backup := l.backup()
	if err := l.m.Restore(bytes.NewReader(backup)); err != nil {
		t.Fatal(err)
	}
	l.ok(revoking("bob"))
	if r := l.restore(backup, command.BackupRestore{}); r.Code != command.OK {
		t.Fatal(r)
	}
	l.refused(command.NameRevoked, tokenFor("ann", "new"))
	l.refused(command.NameRevoked, tokenFor("bob", "new"))

	next := beganAt(t, featureLevel)
	next.ok(tokenFor("ann", "newcomer"))
	next.ok(tokenFor("eve", "c"))
	next.ok(revoking("eve"))
	if r := next.restore(backup, command.BackupRestore{Lost: "old"}); r.Code != command.OK {
		t.Fatal(r)
	}
	if next.m.View().Token(secretHash("newcomer")) != nil {
		t.Error("a token from before the restore has inherited a revoked name")
	}
	next.refused(command.NameRevoked, tokenFor("ann", "new"))
	next.refused(command.NameRevoked, tokenFor("eve", "new"))
}

func TestARevocationBeyondTheLimitForgetsTheOldestName(t *testing.T) {
	l := afterSteps(t, tokenFor("oldest", "a"), revoking("oldest"), aDayLater{})
	const perEntry = 200
	for first := 0; first < maxRevokedNames; first += perEntry {
		var bodies []any
		for i := range perEntry {
			name := "ci" + strconv.Itoa(first+i)
			bodies = append(bodies, tokenFor(name, name), revoking(name))
		}
		for _, r := range l.many(bodies...) {
			if r.Code != command.OK {
				t.Fatal(r)
			}
		}
	}
	l.refused(command.NameRevoked, tokenFor("ci0", "new"))
	l.refused(command.NameRevoked, tokenFor("ci"+strconv.Itoa(maxRevokedNames-1), "new"))
	l.ok(tokenFor("oldest", "new"))
}
