package fsm

import (
	"fmt"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

// TestWholeLogsFromLevel2 adds situations whose outcome depends on the feature level, and that the
// other logs lack. The digests are its assertions.
func TestWholeLogsFromLevel2(t *testing.T) {
	t.Run("too many notifications", func(t *testing.T) {
		recordEnds(box(t), notifying(pinned("box:gpu0")), model.EndExited, MaxNotices+2)
	})
	t.Run("too many webhooks", func(t *testing.T) {
		recordEnds(box(t), pinned("box:gpu0"), model.EndTimedOut, 1024+2) // see maxUserWebhooks
	})
	t.Run("too many request IDs", func(t *testing.T) {
		l := box(t)
		for i := range 4 {
			l.apply(encode(t, keyed(fmt.Sprint("submit", i), "", false), submit(pinned("box:gpu0"))))
		}
		l.ok(configured("max_requests", 1))
		for i := range reservedRequests/10 + 1 {
			var sweeps [][]byte
			for k := range 10 {
				sweeps = append(sweeps, encode(t, keyed(fmt.Sprint(i, k), "", false), &command.Sweep{}))
			}
			l.apply(sweeps...)
		}
	})
	t.Run("a pruned batch is restored", func(t *testing.T) {
		l := box(t)
		for _, j := range l.ok(submit(pinned("box:gpu0"), pinned("box:gpu1"))).Jobs {
			l.ok(exited(j, "i1", 0))
		}
		backup := l.backup()
		l.ok(configured("max_finished", 0))
		l.ok(&command.JobPrune{Limit: 10})
		l.restore(backup, command.BackupRestore{})
	})
	t.Run("a reservation has no known end", func(t *testing.T) {
		l := sets(t)
		l.running(l.queued(pinned("a:g0")))
		short := l.running(l.queued(forS(pinned("a:g1"), 600)))
		l.running(l.queued(pinned("b:g0,b:g1,b:g2,b:g3")))
		l.queued(gpus(4, 0, 0))
		l.queued(forS(selecting("vram"), 600))
		l.one(&command.LeaseExtend{Job: short.Number, By: "ann", MaxRuntimeS: 7200})
	})
	t.Run("a size has two spellings", func(t *testing.T) {
		l := began(t)
		l.ok(register("box", "i1", spec("gpu0", 0, "vram", "80G"), spec("gpu1", 0, "vram", "81920MiB")))
		l.ok(submit(selecting("vram=80G"), selecting("vram=80G")))
	})
	t.Run("an image has no command", func(t *testing.T) {
		l := began(t)
		recordEngine(l, "box")
		l.one(submit(model.JobSpec{Pinned: "box:gpu0", Image: "debian", Submitter: "ann"}))
	})
	t.Run("a rank cannot start while another waits for a retry", func(t *testing.T) {
		l := sets(t)
		s := gpus(1, 2, 600)
		s.Retries = 1
		first := l.queued(s)
		for rank := range uint64(2) {
			f := exited(l.job(first.Number+rank), "i1", 127)
			f.End, f.Origin = model.EndStartFailed, model.OriginHost
			f.InputRead = rank == 1
			l.ok(f)
		}
	})
}

// recordEnds ends n jobs of one user, and then a job of another.
func recordEnds(l *log, s model.JobSpec, end model.EndKind, n int) {
	l.check = false
	j := l.queued(s)
	for i := range n + 1 {
		if i == n-1 {
			s.Submitter = "bob"
		}
		f := exited(j, "i1", 0)
		f.End = end
		j = l.job(l.many(f, submit(s))[1].Jobs[0].Number)
	}
}

// recordEngine adds a host that has a container engine.
func recordEngine(l *log, host string, detected ...model.KV) {
	r := register(host, "i1", spec("gpu0", 0, "vram", "80G", "container", "docker"))
	r.Protocol = 5
	r.Devices[0].Detected = detected
	l.ok(r)
}
