package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// TestWholeLogsFromLevel11 records logs for the level 11 rules that the release's fsm tests do not
// cover.
func TestWholeLogsFromLevel11(t *testing.T) {
	t.Run("a download covers the files outside the result paths", func(t *testing.T) {
		l := hostsThatServe(t, "a")
		j := l.run(l.queued(withOut(synced())))
		l.displace(j)
		l.ok(stored(j, "1"))
		l.ok(ofRest(stored(j, "2")))
		l.ok(&command.JobKill{Job: j.Number, Admin: true})
		invalid := downloadOf(j, model.DownloadFinal)
		invalid.Digest = "short"
		l.refused(command.BadRequest, invalid)
		l.ok(downloadOf(j, model.DownloadFinal))
		if rest := l.job(j.Number).Work.Rest; rest == nil || !rest.Fetched {
			t.Fatalf("the rest is %+v, want it fetched", rest)
		}
		l.elsewhere(l.backup(), true)
	})
	t.Run("a job cannot have more GPU memory or time than its devices", func(t *testing.T) {
		l := began(t)
		b := registerDivided("i1", 2)
		b.Devices[0].MaxRuntimeS = 3600
		b.Parts = partSpecs(b.Devices[0], 2)
		b.Devices = append(b.Devices, spec("gpu1", 0))
		l.ok(b)
		unknown := pinned("box:gpu1")
		unknown.VRAMBytes = 1 << 30
		l.refused(command.NoMatchingDevice, submit(unknown))
		long := needing(10)
		long.MaxRuntimeS = 7200
		l.refused(command.RuntimeAboveLimit, submit(long))
	})
}
