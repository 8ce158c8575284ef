package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// TestWholeLogsFromLevel10 records logs for the level 10 rules that the release's fsm tests do not
// cover.
func TestWholeLogsFromLevel10(t *testing.T) {
	t.Run("clearing files in a volume is not audited", func(t *testing.T) {
		l := volumeLog(t)
		l.requested("clearing", &command.VolumeDelete{Host: "a", Dir: "rc-volumes/ann/project/out/run1", By: "root"})
		l.requested("deletion", &command.VolumeDelete{Host: "a", Dir: "rc-volumes/ann/project/out", Account: "rc-ann", By: "root"})
		l.elsewhere(l.backup(), true)
	})
	t.Run("a problem has a title and hosts", func(t *testing.T) {
		l := volumeLog(t)
		p := model.Problem{
			Code: "disk_full", Subject: "/scratch", Message: "/scratch is full on a and b", SeenMS: l.nowMS(),
			Title: "disk full", Hosts: model.ListHosts("a", "b"),
		}
		l.ok(&command.ProblemSet{Problem: p})
		p.Posted = true
		l.ok(&command.ProblemSet{Problem: p})
		p.Hosts = model.ListHosts("b")
		l.ok(&command.ProblemSet{Problem: p})
		l.elsewhere(l.backup(), true)
		l.ok(&command.ProblemSet{Problem: model.Problem{Code: p.Code, Subject: p.Subject}, Ended: true})
	})
	t.Run("a full disk neither adds to a series of failures nor ends it", func(t *testing.T) {
		l := volumeLog(t)
		for i := range suspectAfter + 1 {
			finish := exited(l.running(l.queued(pinned("a:gpu0"))), "i1", 1)
			finish.DiskFull = i == 1
			l.ok(finish)
		}
		if l.device("a:gpu0").Suspect == "" {
			t.Error("the device is not suspect")
		}
	})
	t.Run("a job with retries fails on a full disk", func(t *testing.T) {
		l := volumeLog(t)
		s := selecting("vram")
		s.Retries = 1
		finish := exited(l.running(l.queued(s)), "i1", 1)
		finish.DiskFull, finish.Reason = true, "/scratch is full"
		l.ok(finish)
	})
}
