package shim

import (
	"fmt"
	poll "rcd/internal/testing/await"
	"rcd/model"
	"testing"
	"testing/synctest"
	"time"
)

func awaitLimit(t *testing.T, h *Handle, want time.Duration) {
	t.Helper()
	var s Status
	poll.Poll{}.Until(func() bool { s = h.Status(); return s.MaxRuntime == want || s.Phase == Ended })
	if s.MaxRuntime != want {
		t.Fatalf("limit %v, %+v; want %v", s.MaxRuntime, s, want)
	}
}

// ranFor returns how long a job that has just ended has run, or a little more.
func ranFor(r Result) time.Duration { return time.Since(wallTime(r.StartedAt)) }

func TestALengthenedJobRunsToItsNewLimit(t *testing.T) {
	for _, kind := range []model.JobKind{model.KindJob, model.KindHold} {
		t.Run(kind.String(), func(t *testing.T) {
			t.Parallel()
			cfg := job(t, "sleep 60")
			cfg.Spec.Kind, cfg.Spec.MaxRuntimeS = kind, 8
			if kind == model.KindHold {
				cfg.Spec.Command = nil
			}
			h := start(t, cfg)
			awaitLimit(t, h, 8*time.Second)
			h.Extend(9 * time.Second)
			h.Extend(7 * time.Second) // late, and shorter
			awaitLimit(t, h, 9*time.Second)
			r := await(t, h)
			wantEnd(t, r, model.EndTimedOut, 143, "max_runtime exceeded (9s)")
			if ran := ranFor(r); ran < 8950*time.Millisecond {
				t.Errorf("ran for %v", ran)
			}
		})
	}
}

func TestALengthenedLimitCountsFromTheStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &supervisor{board: newBoard(), limit: limit{Limit: Limit{Max: time.Hour}}}
		began := time.Now()
		defer s.limit.start().Stop()
		time.Sleep(50 * time.Minute)
		s.lengthen(2 * time.Hour)
		<-s.limit.watchdog.C
		if ran := time.Since(began); ran != 2*time.Hour {
			t.Errorf("ended after %v", ran)
		}
	})
}

// The test sends messages directly to the shim.
func TestALimitIsOnlyLengthened(t *testing.T) {
	cfg := job(t, "sleep 60")
	cfg.Spec.MaxRuntimeS = 3600
	h := start(t, cfg)
	conn, err := dial(h.dir)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	for _, d := range []time.Duration{3 * time.Hour, time.Second, 0, -1, 2 * time.Hour, 3 * time.Hour} {
		if err := send(conn, message{Type: typeExtend, Extend: &extendBody{MaxRuntime: d}}); err != nil {
			t.Fatal(err)
		}
	}
	awaitLimit(t, h, 3*time.Hour)
	// The kill follows on the same connection, so the shim has received the extensions.
	if err := send(conn, message{Type: typeKill, Kill: &model.Kill{Reason: "enough"}}); err != nil {
		t.Fatal(err)
	}
	wantEnd(t, await(t, h), model.EndKilled, 143, "enough")
	if got := h.Status().MaxRuntime; got != 3*time.Hour {
		t.Errorf("limit %v", got)
	}
}

func TestAJobWithoutALimitIsGivenNone(t *testing.T) {
	h := start(t, job(t, "sleep 60"))
	awaitLimit(t, h, 0)
	h.Extend(50 * time.Millisecond)
	conn, err := dial(h.dir)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	if err := send(conn, message{Type: typeExtend, Extend: &extendBody{MaxRuntime: 50 * time.Millisecond}}); err != nil {
		t.Fatal(err)
	}
	time.Sleep(300 * time.Millisecond)
	if status := h.Status(); status.MaxRuntime != 0 || status.Phase != Running {
		t.Errorf("%+v", status)
	}
}

func TestALengthenedLimitIsKnownToTheNextAgent(t *testing.T) {
	cfg := job(t, "sleep 60")
	cfg.Spec.MaxRuntimeS = 3600
	h := start(t, cfg)
	awaitLimit(t, h, time.Hour)
	h.Extend(2 * time.Hour)
	awaitLimit(t, h, 2*time.Hour)
	letGo(h)
	next, err := Adopt(cfg.Dir, cfg.Log)
	if err != nil {
		t.Fatal(err)
	}
	defer finish(t, next)
	awaitLimit(t, next, 2*time.Hour)
	next.Extend(3 * time.Hour)
	awaitLimit(t, next, 3*time.Hour)
}

// A confirmed extension must be in force, and one after the limit must never be reported.
func TestAnExtensionThatRacesWithTheLimitHoldsOrIsNotReported(t *testing.T) {
	t.Parallel()
	const short, long = time.Second, 1500 * time.Millisecond
	for i := range 8 {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			t.Parallel()
			cfg := job(t, "sleep 60")
			cfg.Spec.MaxRuntimeS = int64(short / time.Second)
			h := start(t, cfg)
			time.Sleep(time.Until(h.Status().StartedAt.Add(short + time.Duration(i-4)*2*time.Millisecond)))
			h.Extend(long)
			r := await(t, h)
			limit := h.Status().MaxRuntime
			wantEnd(t, r, model.EndTimedOut, 143, fmt.Sprintf("max_runtime exceeded (%s)", limit))
			if ran := ranFor(r); ran < limit-50*time.Millisecond {
				t.Errorf("ran for %v under a limit of %v", ran, limit)
			}
		})
	}
}
