package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func signInOf(name, subject string, claims ...string) *command.SignIn {
	return &command.SignIn{Name: name, Issuer: "staff", Subject: subject, Hash: secretHash(subject), TTLMS: 12 * hourMS, Claims: claims}
}

func withIssuer(t *testing.T) *log {
	l := box(t)
	l.ok(&command.IssuerSet{Issuer: model.Issuer{Name: "staff", URL: "u", Client: "rc", NameClaim: "name", Require: []string{"g=gpu"}}})
	l.ok(&command.GroupSet{Name: "vision", SetClaim: true, Claim: "g=vision"})
	l.ok(signInOf("zoe", "1", "g=vision"))
	return l
}

func TestABackupHasTheBindingsAndUndoesNoRevocation(t *testing.T) {
	l := withIssuer(t)
	backup := l.backup()
	next := l.elsewhere(backup, false)
	if r := next.one(signInOf("zoe", "2")); r.Code != command.NameTaken || !next.m.View().Group("vision").Has("zoe") {
		t.Errorf("in a new cluster: %+v", r)
	}
	next.ok(signInOf("zoe", "1"))

	l.ok(signInOf("zoe", "1"))
	l.ok(&command.TokenRevoke{Target: "zoe"})
	if r := l.restore(backup, command.BackupRestore{}); r.Code != command.OK {
		t.Fatal(r)
	}
	if r := l.one(signInOf("zoe", "1")); r.Code != command.SignInBlocked || l.m.View().Group("vision").Has("zoe") {
		t.Errorf("in the same cluster: %+v", r)
	}
}

func TestAnOutageDoesNotExtendASignIn(t *testing.T) {
	l := withIssuer(t)
	nowMS := l.m.View().NowMS()
	l.term++
	l.ok(&command.EpochBegin{Node: "c2", WallMS: nowMS + 13*hourMS, LedUntilMS: nowMS})
	if l.m.View().Token(secretHash("1")) != nil {
		t.Error("the token is valid after 13 hours")
	}
}
