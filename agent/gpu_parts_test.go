package agent

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/agent/probe"
	"rcd/agent/script"
	"rcd/internal/exe"
	"rcd/internal/hostenv"
	"rcd/model"
	"rcd/wire"
)

// dividedHost is an agent whose gpu0 has 80 GiB in four parts of 19865 MiB.
type dividedHost struct {
	*agent
	*fakeGPUs
	t *testing.T

	lock   sync.Mutex     // guards what follows
	memory map[int]uint64 // MiB by PID; the driver lists a process while it exists
	stuck  int            // a PID that the driver lists even after that
}

func (h *dividedHost) GPUs(context.Context) ([]probe.GPU, error) {
	facts := probe.Facts{"vram": "81920M"}
	return []probe.GPU{{Index: 0, UUID: "GPU-0", Facts: facts}, {Index: 1, UUID: "GPU-1", Facts: facts}}, nil
}

func newDividedHost(t *testing.T) *dividedHost {
	h := &dividedHost{t: t, fakeGPUs: newFakeGPUs(), memory: map[int]uint64{}}
	h.set("GPU-0", func(context.Context) (probe.Use, error) {
		h.lock.Lock()
		defer h.lock.Unlock()
		use := probe.Use{TotalBytes: gib80, Exact: true}
		for _, pid := range slices.Sorted(maps.Keys(h.memory)) {
			if _, err := os.Stat("/proc/" + strconv.Itoa(pid)); err == nil || pid == h.stuck {
				use.Processes = append(use.Processes, probe.Process{PID: pid, UsedBytes: h.memory[pid] << 20})
				use.UsedBytes += h.memory[pid] << 20
			}
		}
		return use, nil
	}, nil)
	config := gpuConfig(t)
	config.Devices[0].Parts, config.KillGrace = 4, time.Hour
	config.Verify = script.VerifyConfig{Dir: t.TempDir(), Timeout: time.Minute, Budget: time.Minute}
	if err := exe.Write(filepath.Join(config.Verify.Dir, "reset"), "#!/bin/sh\nexit 1\n"); err != nil {
		t.Fatal(err)
	}
	h.agent = newHealthAgent(t, config, h)
	return h
}

// startOn starts an order on a device.
func (h *dividedHost) startOn(device string, o wire.Order) {
	h.t.Helper()
	o.Start.Devices = []string{"box:" + device}
	h.start1(h.t, o)
}

// run starts a job that exits after finish, and returns its PID. first is a line of its shell.
func (h *dividedHost) run(n uint64, device, first string) (g gate, pid int) {
	h.t.Helper()
	dir := h.t.TempDir()
	g = gate{path: filepath.Join(dir, "go"), a: h.agent, n: n}
	ready := filepath.Join(dir, "ready")
	h.startOn(device, order(wire.OrderStart, n, n, sh(first+"; : >"+ready+"; "+untilThere(g.path))...))
	awaitFile(h.t, ready)
	h.agent.mu.Lock()
	defer h.agent.mu.Unlock()
	return g, h.jobs[key{n, n}].handle.Status().Job.PID
}

// allocate sets the memory of a process, and lets the agent read it.
func (h *dividedHost) allocate(pid int, mib uint64) {
	h.lock.Lock()
	h.memory[pid] = mib
	h.lock.Unlock()
	h.health.Read(h.t.Context(), []string{"gpu0"})
}

func TestANeighborSurvivesTheEndOfAJobOnAnotherPart(t *testing.T) {
	t.Parallel()
	const ignoreTerm = "trap '' TERM"
	kill := func(h *dividedHost) { h.Order(h.t.Context(), order(wire.OrderKill, 2, 2)) }
	for _, c := range []struct {
		name, first string
		cause       func(h *dividedHost, pid int) // nil: the job exits
		leaks       bool
		want        model.EndKind
		reason      []string
	}{
		{name: "it exits", first: ":", want: model.EndExited},
		{name: "it is killed", first: ":", cause: func(h *dividedHost, _ int) { kill(h) }, want: model.EndKilled},
		{name: "it leaks", first: ":", leaks: true, want: model.EndExited},
		{
			name: "it outgrows its part", first: ignoreTerm, cause: func(h *dividedHost, pid int) { h.allocate(pid, 20000) },
			want: model.EndOutOfMemory, reason: []string{"20000 MiB", "19865 MiB", "--vram"},
		},
		{
			name: "it outgrows its part during kill_grace", first: ignoreTerm, want: model.EndKilled,
			cause: func(h *dividedHost, pid int) { kill(h); h.allocate(pid, 20000) },
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			h := newDividedHost(t)
			neighbor, neighborPID := h.run(1, "gpu0-1of4", ":")
			j, pid := h.run(2, "gpu0-2of4", c.first)
			h.allocate(neighborPID, 19865)
			h.allocate(pid, 19865)
			if c.leaks {
				h.lock.Lock()
				h.stuck = pid
				h.lock.Unlock()
			}
			var o model.Outcome
			if c.cause == nil {
				o = j.finish(t)
			} else {
				c.cause(h, pid)
				o = h.awaitOutcome(t, key{2, 2})
			}
			lacks := func(text string) bool { return !strings.Contains(o.Reason, text) }
			if o.End != c.want || slices.ContainsFunc(c.reason, lacks) || (len(o.Faults) > 0) != c.leaks {
				t.Errorf("outcome %+v, want %v with %q", o, c.want, c.reason)
			}
			if c.want == model.EndOutOfMemory && o.Origin != model.OriginJob {
				t.Errorf("origin %v, which would allow a retry", o.Origin)
			}
			if c.leaks && (len(o.Faults) != 1 || o.Faults[0].Device != "gpu0-2of4") {
				t.Errorf("faults %+v, want one of the job's part", o.Faults)
			}
			o = neighbor.finish(t)
			if o.End != model.EndExited || *o.ExitCode != 0 || o.Reason != "" || len(o.Faults) > 0 || o.Used.Disturbed() {
				t.Errorf("the neighbor: %+v", o)
			}
			h.wantNoFaults(t)
		})
	}
}

func TestAHoldOnAPartOutlivesAJobInsideThatOutgrowsIt(t *testing.T) {
	t.Parallel()
	h := newDividedHost(t)
	h.startOn("gpu0-1of4", holdOrder(1))
	h.startOn("gpu0-1of4", insideOrder(wire.OrderStart, 2, "sleep", "600"))
	h.agent.mu.Lock()
	inner := h.jobs[key{2, 1}].handle
	h.agent.mu.Unlock()
	h.lock.Lock()
	h.memory[inner.Status().Job.PID] = 20000 // the periodic sample finds it
	h.lock.Unlock()
	if o := h.awaitOutcome(t, key{2, 1}); o.End != model.EndOutOfMemory || inner.Spec().Env[gpuFractionEnv] != "0.233" {
		t.Errorf("outcome %+v with the variables %v", o, inner.Spec().Env)
	}
	if hold := h.Jobs()[0]; hold.Phase != wire.PhaseRunning || hold.Killing {
		t.Errorf("the hold: %+v", hold)
	}
	h.Order(t.Context(), order(wire.OrderKill, 1, 1))
	h.awaitOutcome(t, key{1, 1})
}

func TestFrameworksLearnTheSizeOfAPart(t *testing.T) {
	t.Parallel()
	const torch, jax, newJAX, tf = "PYTORCH_ALLOC_CONF", "XLA_PYTHON_CLIENT_MEM_FRACTION", "XLA_CLIENT_MEM_FRACTION", "TF_FORCE_GPU_ALLOW_GROWTH"
	type env = map[string]string
	h := newDividedHost(t)
	for i, c := range []struct {
		device    string
		vram      int64
		own, want env
	}{
		{"gpu0-1of4", 0, nil, env{gpuFractionEnv: "0.233", torch: "per_process_memory_fraction:0.233", jax: "0.233", tf: "true"}},
		{"gpu0-2of4", 1 << 30, env{torch: "", newJAX: "0.1", tf: "false"}, env{gpuFractionEnv: "0.233", torch: "", newJAX: "0.1", tf: "false"}},
		{"gpu0-3of4", 1 << 30, env{"PYTORCH_HIP_ALLOC_CONF": "x", jax: "0.1"}, env{gpuFractionEnv: "0.233", jax: "0.1", tf: "true"}},
		{"gpu1", 1 << 30, nil, env{gpuFractionEnv: "0.9"}},
		{"sim", 0, nil, env{}},
	} {
		n := uint64(i + 1)
		o := order(wire.OrderStart, n, n, "true")
		o.Start.Env, o.Start.VRAMBytes = c.own, c.vram
		h.startOn(c.device, o)
		h.awaitOutcome(t, key{n, n})
		h.agent.mu.Lock()
		got := maps.Clone(h.jobs[key{n, n}].handle.Spec().Env)
		h.agent.mu.Unlock()
		defaults := hostenv.In(got)
		maps.DeleteFunc(got, func(name, _ string) bool {
			return !slices.Contains([]string{gpuFractionEnv, torch, jax, newJAX, tf}, name)
		})
		if !maps.Equal(got, c.want) {
			t.Errorf("%s with %v: %v, want %v", c.device, c.own, got, c.want)
		}
		for name, value := range got {
			if _, own := c.own[name]; own == defaults.Has(name, value) {
				t.Errorf("%s with %v: sbatch must pass on %s only if it is the job's own", c.device, c.own, name)
			}
		}
	}
}

func TestAPartHasItsFractionOfTheShareOfItsGPU(t *testing.T) {
	t.Parallel()
	h := newDividedHost(t)
	for device, want := range map[string]int{"gpu0-1of4": 12, "gpu0-1of2": 6, "gpu1": 3} {
		j := h.newJob(key{1, 1}, []string{device})
		var err error
		if j.limits, err = h.limitsOf(j, &wire.StartJob{}); err != nil {
			t.Fatal(err)
		}
		if share := h.leaseShare(j); share.Devices != 1 || share.HostDevices != want {
			t.Errorf("%s: %+v, want 1 of %d", device, share, want)
		}
	}
}
