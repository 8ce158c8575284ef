package agent

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rcd/agent/probe"
	"rcd/model"
)

const gib80 = 80 << 30

// noPID is higher than the PID of any process, so that the agent finds no other process by it.
const noPID = 1 << 30

// using returns a GPU with this use.
func using(u probe.Use) func(context.Context) (probe.Use, error) {
	u.TotalBytes = gib80
	return func(context.Context) (probe.Use, error) { return u, nil }
}

func TestAUsedGPUAfterAJobLeavesThePool(t *testing.T) {
	t.Parallel()
	python := []probe.Process{{PID: noPID, UsedBytes: 1203 << 20, Command: "python"}}
	for _, c := range []struct {
		name       string
		idle, left probe.Use
		want       string
	}{
		{"a process", probe.Use{Exact: true}, probe.Use{Exact: true, UsedBytes: 1300 << 20, Processes: python},
			"verify failed: gpu: gpu0: 1203 MiB in use by pid 1073741824 (python) after the job"},
		{"a process of unknown memory use", probe.Use{}, probe.Use{Processes: []probe.Process{{PID: noPID, Command: "python"}}},
			"verify failed: gpu: gpu0: in use by pid 1073741824 (python) after the job"},
		{"memory without a process", probe.Use{Exact: true, UsedBytes: 100 << 20}, probe.Use{Exact: true, UsedBytes: 3 << 30},
			"verify failed: gpu: gpu0: 3072 MiB in use by no known process (100 MiB before the job) after the job"},
		{"memory without a process beside a known process", probe.Use{UsedBytes: 600 << 20}, probe.Use{UsedBytes: 5 << 30, Processes: []probe.Process{{PID: 9, UsedBytes: 2 << 30, Command: "Xorg"}}},
			"verify failed: gpu: gpu0: 3072 MiB in use by no known process (600 MiB before the job) after the job"},
		{"as before", probe.Use{UsedBytes: 600 << 20}, probe.Use{UsedBytes: 600 << 20}, ""},
		{"within the normal variation", probe.Use{UsedBytes: 600 << 20}, probe.Use{UsedBytes: 1400 << 20}, ""}, // 1 % of 80 GiB is 819 MiB
		{"the process that was there before", probe.Use{UsedBytes: 9 << 30, Processes: python}, probe.Use{UsedBytes: 9 << 30, Processes: python}, ""},
		{"what serves every job", probe.Use{}, probe.Use{UsedBytes: 1 << 30, Processes: []probe.Process{{PID: 77, UsedBytes: 1 << 30, Command: "nvidia-cuda-mps"}}}, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			gpus := newFakeGPUs()
			gpus.set("GPU-0", using(c.idle), nil)
			a := newHealthAgent(t, gpuConfig(t), gpus)
			j := a.hold(t, 1, 3, "gpu0")
			gpus.set("GPU-0", using(c.left), nil)
			o := j.finish(t)
			if model.Details(o.Faults) != c.want {
				t.Errorf("survivors %q, want %q", model.Details(o.Faults), c.want)
			}
			if *o.ExitCode != 3 || o.Reason != "" || o.Origin != model.OriginJob {
				t.Errorf("the job's own end: %+v", o)
			}
		})
	}
}

func TestADriverMayReleaseMemoryLate(t *testing.T) {
	t.Parallel()
	gpus := newFakeGPUs()
	a := newHealthAgent(t, gpuConfig(t), gpus)
	a.health.CleanWithin = time.Minute
	j := a.hold(t, 1, 0, "gpu0")
	var looks atomic.Int32
	gpus.set("GPU-0", func(context.Context) (probe.Use, error) {
		u := probe.Use{TotalBytes: gib80, Exact: true}
		if looks.Add(1) < 4 {
			u.UsedBytes = 40 << 30
		}
		return u, nil
	}, nil)
	if o := j.finish(t); len(o.Faults) > 0 || looks.Load() < 4 {
		t.Errorf("%d looks, outcome %+v", looks.Load(), o)
	}
}

func TestAGPUThatDoesNotAnswerIsNotProvenClean(t *testing.T) {
	t.Parallel()
	for name, answer := range map[string]func(context.Context) (probe.Use, error){
		"error":          func(context.Context) (probe.Use, error) { return probe.Use{}, fmt.Errorf("NVML error 999") },
		"no driver more": func(context.Context) (probe.Use, error) { return probe.Use{}, probe.ErrAbsent },
		"hang": func(ctx context.Context) (probe.Use, error) {
			<-ctx.Done()
			return probe.Use{}, probe.ErrHung
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			gpus := newFakeGPUs()
			a := newHealthAgent(t, gpuConfig(t), gpus)
			j, neighbour := a.hold(t, 1, 0, "gpu0"), a.hold(t, 2, 0, "gpu1")
			gpus.set("GPU-0", answer, nil)
			if o := j.finish(t); !strings.HasPrefix(model.Details(o.Faults), "verify failed: gpu: gpu0: the driver does not respond after the job") || *o.ExitCode != 0 {
				t.Errorf("outcome %+v", o)
			}
			if o := neighbour.finish(t); len(o.Faults) > 0 {
				t.Errorf("neighbour: %+v", o)
			}
		})
	}
}

func TestGPUsAreNotCheckedWithoutADriverOrWhenDisabled(t *testing.T) {
	t.Parallel()
	absent := newFakeGPUs()
	absent.set("GPU-0", func(context.Context) (probe.Use, error) { return probe.Use{}, probe.ErrAbsent },
		func(context.Context) (probe.State, error) { return probe.State{}, probe.ErrAbsent })
	if o := newHealthAgent(t, gpuConfig(t), absent).hold(t, 1, 0, "gpu0").finish(t); len(o.Faults) > 0 {
		t.Errorf("without a driver: %+v", o)
	}
	off := newFakeGPUs()
	config := gpuConfig(t)
	config.NoVerifyGPU = true
	j := newHealthAgent(t, config, off).hold(t, 1, 0, "gpu0")
	off.set("GPU-0", using(probe.Use{Exact: true, UsedBytes: 40 << 30}), nil)
	if o := j.finish(t); len(o.Faults) > 0 {
		t.Errorf("switched off: %+v", o)
	}
}

func TestADriverThatHangsBlocksNeitherTheAgentNorAJob(t *testing.T) {
	t.Parallel()
	gpus := newFakeGPUs()
	gpus.set("GPU-0", func(ctx context.Context) (probe.Use, error) { <-ctx.Done(); return probe.Use{}, probe.ErrHung },
		func(ctx context.Context) (probe.State, error) { <-ctx.Done(); return probe.State{}, probe.ErrHung })
	a := newHealthAgent(t, gpuConfig(t), gpus) // it ends in time as well
	if o := a.hold(t, 1, 4, "gpu0").finish(t); *o.ExitCode != 4 || !strings.HasPrefix(model.Details(o.Faults), "verify failed: gpu: ") {
		t.Errorf("outcome %+v", o)
	}
	if o := a.hold(t, 2, 0, "gpu1").finish(t); len(o.Faults) > 0 {
		t.Errorf("neighbour: %+v", o)
	}
}

// The agent can find the PIDs that the mock driver lists, even if the tests run in a container.
func init() { probe.SeesHostPIDs = func() bool { return true } }
