package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// withImageHost returns a cluster whose host "box" supports the options of images.
func withImageHost(t *testing.T) *log {
	l := began(t)
	l.bundleHost("box", 5)
	return l
}

func TestOnlyAHoldPassesOnItsEntrypointAndItsPullPolicy(t *testing.T) {
	for _, s := range []model.JobSpec{holdOf("box:gpu0", 600), pinned("box:gpu0")} {
		l := withImageHost(t)
		s.Image, s.Entrypoint, s.Pull = "app", "python", model.PullAlways
		h := l.running(l.queued(s))
		plain := inside(h)
		plain.Of = h.Number
		own, other := plain, plain
		own.NoEntrypoint, own.Pull, other.Image = true, model.PullNever, "alpine"
		jobs := l.ok(submit(plain, own, other)).Jobs
		if j, isHold := jobs[0], s.Kind == model.KindHold; j.Image != "app" || (j.Entrypoint == "python") != isHold || (j.Pull == model.PullAlways) != isHold {
			t.Errorf("inside a %s: %+v", s.Kind, j.JobSpec)
		}
		if j := jobs[1]; j.Image != "app" || j.Entrypoint != "" || !j.NoEntrypoint || j.Pull != model.PullNever {
			t.Errorf("with options of its own: %+v", j.JobSpec)
		}
		if j := jobs[2]; j.HasImageOptions() {
			t.Errorf("with another image: %+v", j.JobSpec)
		}
	}
}

func TestAnOptionOfAnImageIsNeverIgnored(t *testing.T) {
	l := withImageHost(t)
	l.bundleHost("old", 4)
	s := pinned("old:gpu0")
	s.Image, s.NoEntrypoint = "app", true
	l.refused(command.NoMatchingDevice, submit(s))

	s = inside(l.running(l.queued(holdOf("box:gpu0", 600))))
	s.Entrypoint = "python"
	l.refused(command.BadRequest, submit(s))
}

func TestAJobKeepsTheImageThatItsHostReports(t *testing.T) {
	l := withImageHost(t)
	s := pinned("box:gpu0")
	s.Image, s.Cwd, s.Command = "app", "/app", nil
	for _, used := range []model.UsedImage{{Digest: "sha256:aa", Dir: "/app"}, {Digest: "sha256:bb"}} {
		j := l.queued(s)
		end := exited(j, "i1", 0)
		if used.Dir == "" { // it is too short for a report of its start
			end.UsedImage = &used
		} else {
			start := started(j, "i1")
			start.UsedImage = &used
			l.ok(start)
		}
		l.ok(end)
		if got := l.job(j.Number).UsedImage; got == nil || *got != used {
			t.Errorf("%+v, want %+v", got, used)
		}
		// rc cp runs on the host, which does not have a directory of the image.
		if c := l.queued(model.JobSpec{Kind: model.KindCopy, Of: j.Number, Stdio: model.StdioPipe, Submitter: "ann"}); (c.Cwd == "") != (used.Dir != "") {
			t.Errorf("after %+v, a copy starts in %q", used, c.Cwd)
		}
	}
}
