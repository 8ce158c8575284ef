package agent

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"rcd/agent/probe"
	"rcd/internal/testing/exe"
	"rcd/model"
)

// filled is a GPU of which the test itself, which is no job, has most of the memory.
var filled = using(probe.Use{Exact: true, UsedBytes: 70 << 30, Processes: []probe.Process{{PID: os.Getpid(), UsedBytes: 70 << 30, Command: "python"}}})

func hasFullLabel(labels []model.KV) bool {
	return slices.ContainsFunc(labels, func(l model.KV) bool { return l.Key == model.FullLabel })
}

func (a *agent) fullDevices() (names []string) {
	for _, d := range a.Facts().Labels {
		if hasFullLabel(d.Labels) {
			names = append(names, d.Name)
		}
	}
	return names
}

func TestAGPUThatWasFilledDuringAJobIsFullBeforeItsOutcome(t *testing.T) {
	t.Parallel()
	for _, noVerify := range []bool{false, true} {
		t.Run(fmt.Sprint("no verify ", noVerify), func(t *testing.T) {
			t.Parallel()
			gpus, config := newFakeGPUs(), gpuConfig(t)
			config.NoVerifyGPU = noVerify
			a := newHealthAgent(t, config, gpus)
			j := a.hold(t, 1, 1, "gpu0")
			gpus.set("GPU-0", filled, nil)
			if o := j.finish(t); len(o.Faults) > 0 {
				t.Errorf("faults %v", o.Faults)
			}
			if got := a.fullDevices(); !slices.Equal(got, []string{"gpu0"}) {
				t.Errorf("full: %q", got)
			}
		})
	}
}

func TestTheFirstHelloHasTheFullGPUsWithoutOnAcquire(t *testing.T) {
	t.Parallel()
	gpus, config := newFakeGPUs(), gpuConfig(t)
	config.Devices[1].Hooks.OnAcquire = filepath.Join(dataDir(t), "stop-ollama")
	if err := exe.Write(config.Devices[1].Hooks.OnAcquire, "#!/bin/sh\n"); err != nil {
		t.Fatal(err)
	}
	gpus.set("GPU-1", filled, nil)
	gpus.set("GPU-0", func(ctx context.Context) (probe.Use, error) {
		time.Sleep(1200 * time.Millisecond) // longer than a hello waits for other labels
		return filled(ctx)
	}, nil)
	for _, d := range newHealthAgent(t, config, gpus).Hello().Devices {
		if hasFullLabel(d.Detected) != (d.Name == "gpu0") {
			t.Errorf("%s has %v", d.Name, d.Detected)
		}
	}
}
