package fsm

import (
	"strconv"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

var (
	addStaff   = &command.IssuerSet{Issuer: model.Issuer{Name: "staff", URL: "u", Client: "rc", NameClaim: "name", Require: []string{"g=gpu"}}}
	revokeZoe  = &command.TokenRevoke{Target: "zoe"}
	unblockZoe = &command.PersonSet{Name: "zoe", Unblock: true}
)

func zoeSignsIn(secret string) *command.SignIn {
	b := signInOf("zoe", "1")
	b.Hash = secretHash(secret)
	return b
}

func zoeRefreshes(secret string) *command.SignIn {
	b := zoeSignsIn(secret)
	b.Refresh = true
	return b
}

func rebind(name, subject string) *command.PersonSet {
	return &command.PersonSet{Name: name, Issuer: "staff", Subject: subject, Replace: true}
}

// signedInAt returns a cluster at a feature level, in which zoe has the token "leaked".
func signedInAt(t *testing.T, level uint32) *log {
	l := boxAt(t, level)
	l.ok(addStaff)
	l.ok(zoeSignsIn("leaked"))
	return l
}

func (l *log) expireSignIns() {
	l.tb.Helper()
	l.advanceMS(13 * hourMS)
	l.ok(&command.JobPrune{})
	if left := l.m.View().Tokens(); len(left) > 0 {
		l.tb.Fatalf("%d tokens remain, want none", len(left))
	}
}

func TestRevokedSignInTokensStayInvalid(t *testing.T) {
	for name, steps := range map[string][]any{
		"revoked by name": {revokeZoe, unblockZoe},
		"revoked by ID":   {&command.TokenRevoke{Target: "t-2"}, unblockZoe},
		"revoked twice":   {revokeZoe, unblockZoe, revokeZoe, unblockZoe},
		"issuer removed":  {&command.IssuerRemove{Name: "staff"}, addStaff},
		"name rebound":    {rebind("zoe", "2"), rebind("zoe", "1")},
	} {
		t.Run(name, func(t *testing.T) {
			l := signedInAt(t, featureLevel)
			l.expireSignIns()
			l.ok(zoeSignsIn("current"))
			for _, step := range steps {
				l.ok(step)
			}
			l.ok(zoeSignsIn("later"))
			l.expireSignIns()
			for _, cluster := range []*log{l, l.elsewhere(l.backup(), false)} {
				for _, secret := range []string{"leaked", "current"} {
					cluster.refused(command.SignInBlocked, zoeRefreshes(secret))
					cluster.refused(command.SignInBlocked, zoeSignsIn(secret))
				}
				cluster.ok(zoeRefreshes("later"))
			}
		})
	}
}

func TestRevokedTokenDoesNotReturnUnderAnotherName(t *testing.T) {
	l := signedInAt(t, featureLevel)
	l.ok(rebind("zoey", "1"))
	l.refused(command.SignInBlocked, zoeRefreshes("leaked"))
}

func TestRestoringALostClusterKeepsARevocationAfterAnUnblock(t *testing.T) {
	backup := signedInAt(t, featureLevel).backup()
	l := began(t)
	for _, step := range []any{addStaff, zoeSignsIn("leaked"), revokeZoe, unblockZoe} {
		l.ok(step)
	}
	if r := l.restore(backup, command.BackupRestore{Lost: "old"}); r.Code != command.OK {
		t.Fatal(r)
	}
	l.refused(command.SignInBlocked, zoeRefreshes("leaked"))
}

func TestRevocationOutlastsTheSignInHistory(t *testing.T) {
	l := signedInAt(t, featureLevel)
	for i := range maxSignInHistory {
		l.ok(zoeSignsIn(strconv.Itoa(i)))
	}
	l.ok(revokeZoe)
	l.ok(unblockZoe)
	l.refused(command.SignInBlocked, zoeRefreshes("leaked"))
	if got := len(l.m.View().Person("zoe").History.Revoked); got != maxSignInHistory {
		t.Errorf("the history lists %d tokens, want %d", got, maxSignInHistory)
	}
}

func TestSignInTokensAcrossAnUpgrade(t *testing.T) {
	t.Run("revoked before and unblocked after", func(t *testing.T) {
		l := signedInAt(t, command.LevelSignIn)
		l.ok(revokeZoe)
		l.raiseTo(featureLevel)
		l.ok(unblockZoe)
		l.refused(command.SignInBlocked, zoeRefreshes("leaked"))
		l.ok(zoeSignsIn("later"))
	})
	t.Run("issuer removed before and added after", func(t *testing.T) {
		l := signedInAt(t, command.LevelSignIn)
		l.ok(&command.IssuerRemove{Name: "staff"})
		l.raiseTo(featureLevel)
		l.ok(addStaff)
		l.refused(command.SignInBlocked, zoeRefreshes("leaked"))
	})
	t.Run("name rebound before and returned after", func(t *testing.T) {
		l := signedInAt(t, command.LevelSignIn)
		l.ok(rebind("zoey", "1"))
		l.ok(rebind("zoey", "2"))
		l.raiseTo(featureLevel)
		l.ok(rebind("zoe", "1"))
		l.refused(command.SignInBlocked, zoeRefreshes("leaked"))
	})
	t.Run("created before and revoked after", func(t *testing.T) {
		l := signedInAt(t, command.LevelSignIn)
		l.raiseTo(featureLevel)
		l.ok(&command.TokenRevoke{Target: "t-1"})
		l.ok(unblockZoe)
		l.refused(command.SignInBlocked, zoeSignsIn("leaked"))
	})
	t.Run("expired but never revoked", func(t *testing.T) {
		l := signedInAt(t, command.LevelSignIn)
		l.expireSignIns()
		l.raiseTo(featureLevel)
		l.ok(unblockZoe)
		l.ok(addStaff)
		l.ok(zoeRefreshes("leaked"))
	})
	t.Run("older logs keep their effect", func(t *testing.T) {
		l := signedInAt(t, command.LevelSignIn)
		l.ok(revokeZoe)
		l.ok(unblockZoe)
		l.ok(zoeSignsIn("leaked"))
		if history := l.m.View().Person("zoe").History; history != nil {
			t.Errorf("got the history %+v, want none", history)
		}
	})
}

func TestSignOutPermanentlyRevokesOnlyOneToken(t *testing.T) {
	l := signedInAt(t, featureLevel)
	l.ok(zoeSignsIn("other"))
	l.refused(command.NotFound, &command.TokenRevoke{Target: "zoe", SignOut: true})
	l.ok(&command.TokenRevoke{Target: "t-1", SignOut: true})
	if v := l.m.View(); v.Token(secretHash("leaked")) != nil || v.Token(secretHash("other")) == nil {
		t.Fatal("want only the other token to remain")
	}
	l.expireSignIns()
	l.refused(command.SignInBlocked, zoeRefreshes("leaked"))
	l.ok(zoeRefreshes("other"))
	l.ok(zoeSignsIn("new"))
}
