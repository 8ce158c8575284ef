package gpu

import (
	"bytes"
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rcd/agent/probe"
	"rcd/model"
)

// newHealth returns the health of gpu0, which job 1 uses, with its log and its faults.
func newHealth(t *testing.T) (h *Health, log *bytes.Buffer, faults *[]string) {
	log, faults = &bytes.Buffer{}, &[]string{}
	devices := &Devices{Config: Config{
		Fault: func(_, detail string) error { *faults = append(*faults, detail); return nil },
		Log:   slog.New(slog.NewTextHandler(log, nil)),
	}}
	return NewHealth(devices, func() map[uint64]probe.Meaning { return nil }, func(string) []Job { return []Job{{1, 1}} }), log, faults
}

func TestRepeatedErrorsAreLoggedOnce(t *testing.T) {
	h, log, faults := newHealth(t)
	for range 1000 {
		h.report("gpu0", probe.Event{XID: 79})
	}
	if lines := strings.Count(log.String(), "\n"); lines != 1 || len(*faults) != 1 {
		t.Errorf("%d lines, faults %q", lines, *faults)
	}
	for x := range uint64(1000) {
		h.report("gpu0", probe.Event{XID: 1000 + x})
	}
	s := h.gpus["gpu0"]
	if e := s.whole.errors[Job{1, 1}]; len(e) != maxErrors || len(s.reported) > maxReported || e[0].times != 1000 {
		t.Errorf("%d errors, %d reported", len(e), len(s.reported))
	}
}

// faultyGPU is a bench whose GPU reports an error to each watch.
type faultyGPU struct{ *bench }

func (faultyGPU) Watch(ctx context.Context, _ string, report func(probe.Event)) error {
	report(probe.Event{XID: 31})
	<-ctx.Done()
	return ctx.Err()
}

func TestErrorsAreReceivedAsSoonAsAScanFindsTheGPU(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		devices, err := New(Config{
			Devices: []Device{{Name: "gpu0"}}, DataDir: t.TempDir(), Root: t.TempDir(), Library: faultyGPU{&bench{}}, Log: slog.New(slog.DiscardHandler),
		})
		if err != nil {
			t.Fatal(err)
		}
		h := NewHealth(devices, func() map[uint64]probe.Meaning { return nil }, func(string) []Job { return []Job{firstJob} })
		go h.Run(t.Context())
		synctest.Wait()
		labels, err := devices.Look(t.Context())
		h.SetModels(labels)
		synctest.Wait()
		if got := h.errorsOf(firstJob, gpu0); len(got) != 1 || err != nil {
			t.Errorf("the first job has the errors %v after the scan (%v), want one", got, err)
		}
	})
}

// TestAGPUIsIdleBetweenTwoIdleReads does not count the time around a read in which it was used, and
// not the time in which it was not read.
func TestAGPUIsIdleBetweenTwoIdleReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, _, _ := newHealth(t)
		idle, used := probe.State{Measured: true, Idle: true}, probe.State{Measured: true}
		for _, c := range []struct {
			after          time.Duration
			read           probe.State
			measured, idle int64 // seconds
		}{
			{0, idle, 0, 0}, {10 * time.Second, idle, 10, 10}, {10 * time.Second, used, 20, 10}, {10 * time.Second, idle, 30, 10},
			{10 * time.Second, idle, 40, 20}, {time.Hour, idle, 40, 20}, {10 * time.Second, probe.State{}, 40, 20}, {10 * time.Second, idle, 40, 20},
		} {
			time.Sleep(c.after)
			h.compare("gpu0", c.read)
			if got, want := h.Used([]string{"gpu0", "gpu1"}), (model.GPUUse{MeasuredMS: c.measured * 1000, IdleMS: c.idle * 1000}); got != want {
				t.Errorf("%+v, want %+v", got, want)
			}
		}
	})
}

// TestIdleTimeStartsAgainAfterEachUse, and after a read that failed or is missing.
func TestIdleTimeStartsAgainAfterEachUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, _, _ := newHealth(t)
		idle, used := probe.State{Measured: true, Idle: true}, probe.State{Measured: true}
		want := func(after time.Duration, seconds int64, measured bool, devices ...string) {
			t.Helper()
			time.Sleep(after)
			if got, known := h.Idle(devices); got != time.Duration(seconds)*time.Second || known != measured {
				t.Errorf("idle for %v, %v; want %d s, %v", got, known, seconds, measured)
			}
		}
		read := func(device string, s probe.State) { h.compare(device, s) }
		want(0, 0, false, "gpu0")
		want(0, 0, false)
		read("gpu0", idle)
		for range 6 {
			time.Sleep(10 * time.Second)
			read("gpu0", idle)
		}
		want(5*time.Second, 60, true, "gpu0")
		want(0, 0, false, "gpu0", "gpu1") // the use of gpu1 is not measured
		read("gpu1", idle)
		want(0, 0, true, "gpu0", "gpu1")
		want(time.Minute, 0, false, "gpu0") // without reads
		read("gpu0", idle)
		want(0, 0, true, "gpu0")
		time.Sleep(10 * time.Second)
		read("gpu0", idle)
		want(0, 10, true, "gpu0")
		read("gpu0", used)
		want(0, 0, true, "gpu0")
		read("gpu0", idle)
		time.Sleep(10 * time.Second)
		read("gpu0", idle)
		h.lost("gpu0", probe.ErrLost)
		want(0, 0, true, "gpu0")
		read("gpu0", probe.State{})
		want(0, 0, false, "gpu0")
	})
}

func TestTestsSetTheUseOfSimulatedDevices(t *testing.T) {
	h, _, _ := newHealth(t)
	h.simulated = []string{"gpu0"}
	dir := t.TempDir()
	for _, c := range []struct {
		text                  string
		fails, measured, idle bool
	}{{"", false, false, false}, {"0\n", false, true, true}, {"35", false, true, false}, {"busy", true, true, false}} {
		if c.text != "" {
			if err := os.WriteFile(filepath.Join(dir, "gpu0"), []byte(c.text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		err := h.ReadSimulated(dir)
		if s := h.gpus["gpu0"]; (err != nil) != c.fails || s.last.Measured != c.measured || s.last.Idle != c.idle {
			t.Errorf("%q: %+v, %v", c.text, s.last, err)
		}
	}
}
