package fsm

import (
	"testing"

	"rcd/fsm/command"
)

func (l *log) wantPrivateOutput(when string, want bool) {
	l.tb.Helper()
	if got := l.m.View().Settings().PrivateOutput; got != want {
		l.tb.Errorf("%s: private_output is %v, want %v", when, got, want)
	}
}

func TestLogsBecomePrivateInNewAndUpgradedClusters(t *testing.T) {
	began(t).wantPrivateOutput("in a new cluster", true)

	l := boxAt(t, levelPrivateOutput-2)
	l.finish(l.running(l.queued(pinned("box:gpu0"))))
	l.raiseTo(levelPrivateOutput - 1)
	l.wantPrivateOutput("while a rollback is possible", false)
	l.raiseTo(levelPrivateOutput)
	l.wantPrivateOutput("after the upgrade", true)
}

func TestOnlyABackupThatChosePublicLogsRestoresThem(t *testing.T) {
	l := boxAt(t, levelPrivateOutput-1)
	publicByDefault := l.backup()
	l.raiseTo(levelPrivateOutput)
	l.ok(configured("private_output", 0))
	publicByChoice := l.backup()

	for _, c := range []struct {
		name    string
		backup  []byte
		private bool
	}{
		{"a backup from before the upgrade", publicByDefault, true},
		{"a backup with private_output 0", publicByChoice, false},
	} {
		l.elsewhere(c.backup, false).wantPrivateOutput("in a new cluster with "+c.name, c.private)
		if r := l.restore(c.backup, command.BackupRestore{}); r.Code != command.OK {
			t.Fatalf("restore %s: %s", c.name, r.Message)
		}
		l.wantPrivateOutput("after restoring "+c.name, c.private)
	}
}
