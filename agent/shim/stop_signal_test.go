package shim

import (
	"testing"
	"time"

	poll "rcd/internal/testing/await"
	"rcd/model"
)

var preemption = model.Kill{Reason: "for j-8", Cause: model.KillPreempted}

// savesWithWorker needs its worker after the signal, as a training needs those of its loader.
const savesWithWorker = `sleep 600 & trap 'sleep 0.2; kill -USR2 $!; wait $!; echo worker $?; exit 0' TERM; echo ready; while :; do wait; done`

func TestTheDefaultSignalOfAStopSparesTheWorkers(t *testing.T) {
	t.Parallel()
	cfg := job(t, savesWithWorker)
	cfg.Spec.Stop.Default = true
	h := start(t, cfg)
	awaitOutput(t, h, 6)
	h.Kill(preemption)
	r := await(t, h)
	if _, stdout, _ := output(t, h); stdout != "ready\nworker 140\n" || !r.Warned {
		t.Errorf("output %q, warned %v; want a worker that is alive after the signal", stdout, r.Warned)
	}
}

func TestAJobWithoutAHandlerGetsNoDefaultGraceTime(t *testing.T) {
	t.Parallel()
	cfg := job(t, "echo ready; sleep 25; echo late")
	cfg.Spec.Stop.Default = true
	h := start(t, cfg)
	awaitOutput(t, h, 6)
	h.Kill(preemption)
	wantEnd(t, await(t, h), model.EndPreempted, 143, preemption.Reason)
}

func TestTheSignalOfAStopWithADefault(t *testing.T) {
	for name, c := range map[string]struct {
		env  map[string]string
		want model.GraceSignal
	}{
		"no variable":     {nil, model.GraceSignal{Signal: 15, Before: 30 * time.Second}},
		"its own signal":  {map[string]string{model.GraceSignalEnv: "USR1@2m"}, model.GraceSignal{Signal: 10, Before: 30 * time.Second}},
		"an empty signal": {map[string]string{model.GraceSignalEnv: ""}, model.GraceSignal{}},
	} {
		s := Spec{Stop: Stop{Default: true}}
		s.Hold, s.Env = 3, c.env
		if got := s.stopSignal(); got != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func TestTheAgentSendsTheGraceSignalForAShimWithoutStops(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ signal, traps string }{
		"it exits": {"USR1@5m", "trap 'echo saved; exit 0' USR1"},
		// On a busy machine, SIGTERM can arrive before the shell has run its trap.
		"it continues": {"USR1@1s", "trap 'echo saved' USR1; trap over=1 TERM"},
	} {
		cfg := job(t, c.traps+"; echo ready; until [ $over ]; do sleep 0.02; done")
		h := start(t, cfg) // the spec of the shim has no grace signal
		awaitOutput(t, h, 6)
		poll.True(t, "the hello, which sets lacksStops", func() bool {
			h.mu.Lock()
			defer h.mu.Unlock()
			return h.greeted
		})
		h.mu.Lock()
		h.lacksStops, h.order.Spec.Env = true, map[string]string{model.GraceSignalEnv: c.signal}
		h.mu.Unlock()
		h.Kill(model.Kill{Reason: "by ann", Cause: model.KillRequeue})
		r := await(t, h)
		if _, stdout, _ := output(t, h); stdout != "ready\nsaved\n" || !r.Warned {
			t.Errorf("%s: output %q, warned %v", name, stdout, r.Warned)
		}
	}
}
