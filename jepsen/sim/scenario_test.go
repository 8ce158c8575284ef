package sim

import (
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
)

// Each scenario reproduces a bug in its shortest form. They run without random faults. Like every
// run, they end when all work has ended.

func scenario(seed uint64, quirk Quirk, script func(w *World)) error {
	_, err := Run(Options{Seed: seed, Quirk: quirk, Script: func(w *World) {
		w.faultFree = true
		script(w)
	}})
	return err
}

// both checks that the script passes with several seeds, and that at least one of them fails when
// the quirk restores the bug.
func both(t *testing.T, quirk Quirk, script func(w *World)) {
	t.Helper()
	var seen error
	for seed := uint64(1); seed <= 5; seed++ {
		if err := scenario(seed, "", script); err != nil {
			t.Errorf("seed %d: %v", seed, err)
		}
		if err := scenario(seed, quirk, script); err != nil {
			seen = err
		}
	}
	if seen == nil {
		t.Error("passes with the bug restored")
		return
	}
	t.Logf("with the bug restored: %.200v", seen)
}

func (w *World) device(h *host) string { return model.DeviceID(h.name, h.devices[0].Name) }

// An agent returns while the sweep that removes its unordered job is in flight. If its hello does
// not wait for the sweep, the job is ordered and also returns to the queue.
func TestHelloWaitsForSweepInFlight(t *testing.T) {
	both(t, QuirkAdmitInVerdict, func(w *World) {
		h := w.hosts[0]
		e := w.log.leader.epoch
		h.cut(4 * time.Second)
		h.dropped(h.session)
		e.sessions[h.name].closeLeaderSide(false)
		w.pin(w.device(h)) // placed at once: the device is still ready
		w.Run(3100 * time.Millisecond)
		w.log.stall(3500 * time.Millisecond)
		w.Run(4 * time.Second)
	})
}

// An agent is admitted just before the leader collects the sweep that would remove its unordered
// job, and attached just after. The sweep must omit its host.
func TestSweepOmitsHostBeingAdmitted(t *testing.T) {
	both(t, QuirkAttachUnseen, func(w *World) {
		h := w.hosts[0]
		e := w.log.leader.epoch
		h.cut(2500 * time.Millisecond)
		h.dropped(h.session)
		e.sessions[h.name].closeLeaderSide(false)
		h.up = false // no automatic hello
		sweep := e.began + (w.now + 3*time.Second - e.began).Truncate(tickEvery) + tickEvery
		w.Run(sweep - w.now - 300*time.Millisecond)
		w.pin(w.device(h))
		w.Run(200 * time.Millisecond)
		h.up = true
		w.slowAttach = 200 * time.Millisecond
		e.verify(h, h.hello(), 0)
		w.Run(99 * time.Millisecond)
		w.slowAttach = 0
		w.log.stall(time.Second)
		w.Run(4 * time.Second)
		h.run()
	})
}

// A deposed leader that has not noticed it sees, as a follower, what the next term places. If it
// sends orders for those jobs, the new leader does not know and returns them to the queue.
func TestDeposedLeaderSendsNoOrdersOfLaterTerm(t *testing.T) {
	both(t, QuirkOrderAhead, func(w *World) {
		h := w.hosts[0]
		old := w.log.leader
		w.log.depose(4500 * time.Millisecond)
		for _, n := range w.nodes {
			if n != old {
				w.log.elect(n)
				h.disconnect(30*time.Second, true, true, n)
				break
			}
		}
		w.Run(200 * time.Millisecond)
		w.clients.only = w.log.leader.epoch
		w.pin(w.device(h))
		w.clients.only = nil
		w.Run(20 * time.Second)
	})
}

// A host is written off while its jobs are retained; then the setting is disabled. The leader must
// report the silence of the host again.
func TestRetainedJobsEndWhenRetentionIsDisabled(t *testing.T) {
	both(t, QuirkJudgeOnce, func(w *World) {
		h := w.hosts[0]
		w.operator.away = true
		w.clients.set(command.Setting{Name: "retain_disconnected_jobs", Value: 1}, command.Setting{Name: "mass_floor", Value: 3})
		w.pin(w.device(h))
		w.Run(2 * time.Second)
		h.reboot()
		h.gone = true
		w.Run(4 * time.Minute)
		w.clients.set(command.Setting{Name: "retain_disconnected_jobs", Value: 0})
		w.Run(time.Second)
	})
}

// A job is placed on a device while the sweep that makes it unknown is in flight. The next sweeps
// must report the job, although the host is already known to be silent. Otherwise it stays assigned
// to a dead host until the write-off.
func TestJobPlacedDuringSweepReturnsToQueue(t *testing.T) {
	both(t, QuirkJudgeOnce, func(w *World) {
		h := w.hosts[0]
		e := w.log.leader.epoch
		h.cut(time.Hour)
		h.dropped(h.session)
		e.sessions[h.name].closeLeaderSide(false)
		for !e.verdict {
			w.Run(time.Millisecond)
			if w.now > time.Minute {
				t.Fatal("no sweep")
			}
		}
		// Before the sweep in the log.
		sweep := e.queue
		e.queue = nil
		job := model.JobSpec{Command: []string{"work"}, Submitter: "ann", Pinned: w.device(h)}
		s := w.clients.request(&command.JobEnqueue{Jobs: []model.JobSpec{job}})
		submit := e.newBatch()
		submit.add(w.encode(s.Request, s.body), nil)
		e.n.appendBatch(submit)
		e.n.appendBatch(sweep)
		w.clients.try(s) // the first response was lost
		w.Run(35 * time.Second)
	})
}

// A device that its host no longer declares stays unknown. Its agent is connected, and a leader
// that reported this every second would never let the log become idle.
func TestUndeclaredDeviceKeepsLogIdle(t *testing.T) {
	both(t, QuirkReportAbsent, func(w *World) {
		h := w.hosts[0]
		h.stopAgent()
		w.Run(time.Second)
		h.leftOut = h.devices[0].Name
		h.startAgent()
		w.Run(10 * time.Second)
	})
}
