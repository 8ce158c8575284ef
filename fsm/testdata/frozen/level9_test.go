package fsm

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// TestWholeLogsFromLevel9 records logs for the level 9 rules that the release's fsm tests do not
// cover.
func TestWholeLogsFromLevel9(t *testing.T) {
	t.Run("transfers and an administrator's deletions are audited", func(t *testing.T) {
		l := volumeLog(t)
		deletion := &command.VolumeDelete{Host: "a", Dir: "rc-volumes/ann/project/out", Account: "rc-ann", By: "root"}
		l.requested("transfer", &command.LeaderTransfer{ID: "c1"})
		l.requested("deletion", deletion)
		l.requested("deletion", deletion)
		l.apply(mustRecord(command.Command{Caller: command.Caller{Name: "ann", Role: model.RoleClient}, Body: deletion}.Encode()))
		l.elsewhere(l.backup(), true)
	})
	t.Run("a pinned job waits for its file server", func(t *testing.T) {
		l := volumeLog(t)
		j := l.queued(withVolume(pinned("a:gpu0"), "out", "a"))
		l.reportUnresponsive("a", "/nfs")
		l.hangs(j)
		l.sweepAfter(maxRefusalPauseMS)
		l.elsewhere(l.backup(), true)
		l.reportUnresponsive("a")
		l.run(j)
	})
	t.Run("a pinned job fails without its volume", func(t *testing.T) {
		l := volumeLog(t)
		j := l.queued(withVolume(pinned("a:gpu0"), "out", "a"))
		l.lacksVolume(j)
		l.wantJob(j.Number, model.JobFailed)
	})
	t.Run("one host lacks a volume and another does not respond", func(t *testing.T) {
		l := volumeLog(t)
		j := l.queued(withVolume(selecting("vram"), "out", "a", "b"))
		l.lacksVolume(j)
		l.hangs(j)
		l.sweepAfter(maxRefusalPauseMS)
		l.run(j)
	})
	t.Run("a multi-node job waits for a file server", func(t *testing.T) {
		l := volumeLog(t)
		j := l.queued(withVolume(gpus(1, 2, 0), "out", "a", "b"))
		l.reportUnresponsive(j.Host, "/nfs")
		l.hangs(j)
		l.sweepAfter(maxRefusalPauseMS)
		l.reportUnresponsive(j.Host)
	})
	t.Run("a requeued job has lost its volume", func(t *testing.T) {
		l := volumeLog(t)
		j := l.displace(l.run(l.queued(withVolume(gpus(1, 0, 0), "out", "b"))))
		l.lacksVolume(j)
		l.sweepAfter(maxRefusalPauseMS)
	})
}
