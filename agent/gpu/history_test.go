package gpu

import (
	"context"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"rcd/wire"
)

func TestALongSeriesIsBoundedAndKeepsMeansPeaksAndGaps(t *testing.T) {
	const day, pause = 24 * time.Hour, 3 * time.Hour
	s := newSeries([]string{"gpu0", "mig", "none"})
	for at, n := sampleOldEvery, 0; at <= 7*day; at, n = at+sampleOldEvery, n+1 {
		r := reading{measured: true, percent: 40 + 20*(n%2), memory: memory{used: 1, size: 80}}
		if at == 5*day {
			r.used = 79
		}
		if at <= day || at > day+pause {
			s.add(0, at, r)
		}
		s.add(1, at, reading{memory: memory{size: 10}})
		s.add(2, at, reading{})
	}
	got := s.public("box")
	if len(got.GPUs) != 2 || got.StepSeconds != 4096 || len(got.GPUs[1].Points) != 148 {
		t.Fatalf("%d GPUs, steps of %d s", len(got.GPUs), got.StepSeconds)
	}
	points := map[int64]wire.GPUPoint{}
	for _, p := range got.GPUs[0].Points {
		points[p.Seconds] = p
	}
	for _, p := range got.GPUs[1].Points {
		if p.Utilization != nil || *p.MemoryUsed != 0 {
			t.Errorf("with only memory: %+v", p)
		}
		from := time.Duration(p.Seconds) * time.Second
		to, peak := from+4096*time.Second, uint64(1)
		if from < 5*day && 5*day <= to {
			peak = 79
		}
		p, has := points[p.Seconds]
		if gap := from >= day && to <= day+pause; has == gap || (has && (*p.Utilization != 50 || *p.MemoryUsed != peak)) {
			t.Errorf("at %v: %+v, %t", from, p, has)
		}
	}
}

func TestTheHistoryOfAnyNumberOfGPUsFitsIntoAFrame(t *testing.T) {
	for _, count := range []int{1, 16, 56, 1000} {
		var devices []string
		for i := range count {
			devices = append(devices, fmt.Sprintf("gpu%d", i))
		}
		s := newSeries(devices)
		for second := range maxSteps {
			for i := range devices {
				s.add(i, time.Duration(second+1)*time.Second, reading{true, 100, memory{math.MaxUint64, math.MaxUint64}})
			}
		}
		got := s.public("a-host-with-a-rather-long-name")
		if size := len(wire.GPUHistoryFrame(got).Payload); len(got.GPUs) != count || size > wire.MaxFramePayload {
			t.Errorf("%d GPUs: %d in %d bytes", count, len(got.GPUs), size)
		}
	}
}

func TestAHistorySurvivesTheAgentAndTheJobAndHasAGapWhileNoAgentRan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, uses, job, began := t.TempDir(), t.TempDir(), Job{1, 1}, time.Now()
		// agent runs for a time with a simulated GPU, and calls check just before it stops.
		agent := func(use string, seconds int, check func(*Health)) {
			h, _, _ := newHealth(t)
			h.simulated = []string{"gpu0"}
			if err := os.WriteFile(filepath.Join(uses, "gpu0"), []byte(use), 0o600); err != nil {
				t.Fatal(err)
			}
			ctx, stop := context.WithCancel(t.Context())
			var wait sync.WaitGroup
			wait.Go(func() { h.Record(ctx, job, []string{"gpu0"}, dir, began) })
			for range seconds {
				time.Sleep(time.Second)
				synctest.Wait()
				if err := h.ReadSimulated(uses); err != nil {
					t.Error(err)
				}
			}
			check(h)
			stop()
			wait.Wait()
		}
		later, _, _ := newHealth(t)
		count := func(h *Health) int {
			if gpus := h.History("box", job, dir).GPUs; len(gpus) == 1 {
				return len(gpus[0].Points)
			}
			return 0
		}
		agent("30 1024 2048", 40, func(h *Health) {
			if live, stored := count(h), count(later); live != 39 || stored != 29 {
				t.Errorf("%d points, of which %d survive a crash", live, stored)
			}
		})
		time.Sleep(time.Minute)
		agent("90 2048 2048", 20, func(*Health) {})

		got := later.History("box", job, dir)
		if count(later) != 60 || got.GPUs[0].MemorySize != 2<<30 || got.GPUs[0].Device != "box:gpu0" {
			t.Fatalf("%+v", got)
		}
		for i, p := range got.GPUs[0].Points {
			seconds, percent, bytes := i, 30, uint64(1<<30)
			if i >= 40 {
				seconds, percent, bytes = i+60, 90, 2<<30
			}
			if p.Seconds != int64(seconds) || *p.Utilization != percent || *p.MemoryUsed != bytes {
				t.Errorf("point %d: at %d s, %d %%, %d bytes", i, p.Seconds, *p.Utilization, *p.MemoryUsed)
			}
		}

		if err := os.WriteFile(filepath.Join(dir, historyFile), []byte("damaged"), 0o600); err != nil {
			t.Fatal(err)
		}
		if got := later.History("box", job, dir); got.Missing != wire.HistoryNotKept {
			t.Errorf("with a damaged file: %+v", got)
		}
		agent("50", 3, func(*Health) {})
		if count(later) != 3 {
			t.Errorf("%d points after the damage", count(later))
		}
	})
}

func TestADemoGPUIsBusyOnlyWithACommand(t *testing.T) {
	h, _, _ := newHealth(t)
	h.simulated = []string{"gpu0", "gpu1"}
	h.HasCommand = func(device string) bool { return device == "gpu1" }
	dir := t.TempDir()
	for _, device := range h.simulated {
		if err := os.WriteFile(filepath.Join(dir, device), []byte("demo\n"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := h.ReadSimulated(dir); err != nil {
		t.Fatal(err)
	}
	uses := h.Uses(t.Context(), "box", h.simulated)
	if len(uses) != 2 || *uses[0].Utilization != 0 || uses[0].MemoryUsed != 0 || *uses[1].Utilization == 0 || uses[1].MemoryUsed == 0 || uses[1].MemorySize != 80<<30 {
		t.Errorf("%+v", uses)
	}
}
