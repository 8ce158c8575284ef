package shim

import (
	"log/slog"
	"rcd/model"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestAJobIsWarnedOnceBeforeItsLimit(t *testing.T) {
	t.Parallel()
	cfg := job(t, `trap 'echo warned' USR1; sleep 60 & echo ready; wait $!; wait $!; echo child $?; while :; do sleep 0.05; done`)
	cfg.Spec.MaxRuntimeS = 15
	cfg.Spec.Env[model.GraceSignalEnv] = "USR1@5s"
	h := start(t, cfg)
	r := await(t, h)
	wantEnd(t, r, model.EndTimedOut, 143, "max_runtime exceeded (15s)")
	_, stdout, _ := output(t, h)
	if stdout != "ready\nwarned\n" { // the child has no handler, and runs until the limit
		t.Errorf("output %q", stdout)
	}
}

func TestAJobIsNotWarnedWhileItIsBeingKilled(t *testing.T) {
	t.Parallel()
	cfg := job(t, `trap 'echo term' TERM; trap 'echo warned' USR1; echo ready; while :; do sleep 0.05; done`)
	cfg.Spec.MaxRuntimeS, cfg.Spec.Grace = 3600, 12*time.Second
	cfg.Spec.Env[model.GraceSignalEnv] = "USR1@59m50s" // 10 s after the start
	h := start(t, cfg)
	awaitOutput(t, h, 6)
	h.Kill(model.Kill{Reason: "enough"})
	wantEnd(t, await(t, h), model.EndKilled, 137, "enough")
	if _, stdout, _ := output(t, h); !strings.HasPrefix(stdout, "ready\nterm\n") || strings.Contains(stdout, "warned") {
		t.Errorf("output %q", stdout)
	}
}

// fires returns the time until the warning, false if it is more than a year.
func fires(w *warning) (time.Duration, bool) {
	began := time.Now()
	select {
	case <-w.timer.C:
		return time.Since(began), true
	case <-time.After(365 * 24 * time.Hour):
		return 0, false
	}
}

func TestTheWarningFollowsTheCurrentLimit(t *testing.T) {
	spec := func(request string) Spec {
		s := specOf("true")
		s.Env[model.GraceSignalEnv] = request
		return s
	}
	requeued, preemptible := specOf("true"), specOf("true")
	requeued.Requeue, requeued.Stop.Default = true, true
	preemptible.Preemptible, preemptible.Stop.Default = true, true
	for name, c := range map[string]struct {
		spec   Spec
		limit  time.Duration
		longer time.Duration // extension 10 s after the start; 0: none
		want   time.Duration // -1: never
	}{
		"as a rule":                   {spec("TERM"), time.Hour, 0, time.Hour - 30*time.Second},
		"limit shorter than the time": {spec("TERM@1h"), time.Minute, 0, 0},
		"limit lengthened":            {spec("USR1@1m"), time.Minute + 20*time.Second, time.Hour, time.Hour - time.Minute},
		"requeue":                     {requeued, time.Hour, 0, time.Hour - 30*time.Second},
		"requeue, short":              {requeued, 40 * time.Second, 0, 20 * time.Second},
		"requeue, lengthened":         {requeued, 40 * time.Second, time.Hour, time.Hour - 30*time.Second},
		"only preemptible":            {preemptible, time.Hour, 0, -1},
		"no limit":                    {spec("TERM"), 0, 0, -1},
		"nothing asked for":           {specOf("true"), time.Hour, 0, -1},
		"an empty setting":            {spec(""), time.Hour, 0, -1},
		"nonsense, which is refused":  {spec("KILL"), time.Hour, 0, -1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := &limit{Limit: Limit{Max: c.limit}}
				defer l.start().Stop()
				w := newWarning(c.spec, l, slog.New(slog.DiscardHandler))
				defer w.timer.Stop()
				var waited time.Duration
				if c.longer > 0 {
					waited = 10 * time.Second
					time.Sleep(waited)
					l.Max = c.longer
					w.aim(l)
				}
				got, ok := fires(w)
				if ok != (c.want >= 0) || (ok && waited+got != c.want) {
					t.Errorf("after %v, %v; want %v", waited+got, ok, c.want)
				}
				// Changes of the limit after the warning must not repeat it.
				w.sent = true
				l.Max *= 2
				w.aim(l)
				if got, ok := fires(w); ok && c.want >= 0 {
					t.Errorf("again after %v", got)
				}
			})
		})
	}
}
