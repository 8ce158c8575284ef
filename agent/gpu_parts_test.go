package agent

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/agent/container"
	"rcd/agent/gpu"
	"rcd/agent/probe"
	"rcd/agent/script"
	"rcd/agent/shim"
	"rcd/internal/jobenv/hostenv"
	"rcd/internal/metrics"
	"rcd/internal/testing/await"
	"rcd/internal/testing/exe"
	"rcd/jepsen/image"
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
	config.Devices[0].Parts = 4
	config.KillGrace, config.ImageTimeout = time.Hour, time.Hour
	config.Verify = verifyThatFails(t)
	h.agent = newHealthAgent(t, config, h)
	return h
}

// verifyThatFails configures a verify script that takes its device out of service whenever it runs.
func verifyThatFails(t *testing.T) script.VerifyConfig {
	c := script.VerifyConfig{Dir: t.TempDir(), Timeout: time.Minute, Budget: time.Minute}
	if err := exe.Write(filepath.Join(c.Dir, "reset"), "#!/bin/sh\nexit 1\n"); err != nil {
		t.Fatal(err)
	}
	return c
}

func (h *dividedHost) handleOf(k key) *shim.Handle {
	h.agent.mu.Lock()
	defer h.agent.mu.Unlock()
	return h.jobs[k].handle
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
	return g, h.handleOf(key{n, n}).Status().Job.PID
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
	inner := h.handleOf(key{2, 1})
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

func TestAServiceThatOutgrowsItsPartIsKilledDespiteAnOpenRequest(t *testing.T) {
	t.Parallel()
	h := newDividedHost(t)
	h.startOn("gpu0-1of4", webServer(t))
	open := h.admitted(t)
	defer open.End()
	handle := h.handleOf(key{1, 1})
	h.allocate(handle.Status().Job.PID, 20000)
	await.True(t, "the decision to kill", func() bool { j := h.Jobs()[0]; return j.Killing || j.Phase == wire.PhaseEnded })
	func() {
		h.agent.mu.Lock() // blocks the kill that follows the wait for requests
		defer h.agent.mu.Unlock()
		await.True(t, "the end of the service", func() bool { return handle.Status().Phase == shim.Ended })
	}()
	if o := h.awaitOutcome(t, key{1, 1}); o.End != model.EndOutOfMemory {
		t.Errorf("outcome %+v, want out of memory", o)
	}
}

// ignoreGPUOption lets containers start on fake GPUs, for which Docker lacks NVIDIA's toolkit.
func ignoreGPUOption(t *testing.T, engine container.Engine) {
	if engine.Podman {
		t.Skip("needs Docker")
	}
	dir := t.TempDir()
	wrapper := `#!/bin/sh
for arg; do
	shift
	[ "$arg" = --gpus ] || [ "$last" = --gpus ] || set -- "$@" "$arg"
	last=$arg
done
exec ` + engine.Program + ` "$@"
`
	if err := exe.Write(filepath.Join(dir, "docker"), wrapper); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
}

func TestOnlyTheContainerThatOutgrowsItsPartIsKilled(t *testing.T) {
	name, engine := image.Make(t)
	ignoreGPUOption(t, engine)
	h := newDividedHost(t)
	run := func(n uint64, device string) (pid int) {
		// The program survives the first signal. The number identifies its process.
		command := []string{"try", "print", fmt.Sprint(n), "signals", "100"}
		o := order(wire.OrderStart, n, n, command...)
		o.Start.Image, o.Start.Cwd = name, t.TempDir()
		h.startOn(device, o)
		if _, end := h.phase(key{n, n}); end != nil {
			t.Fatalf("the container has not started: %+v", end)
		}
		await.True(t, "the program in the container", func() bool {
			files, _ := filepath.Glob("/proc/[0-9]*/cmdline") // the pattern is valid
			i := slices.IndexFunc(files, func(file string) bool {
				line, _ := os.ReadFile(file) // the process may have ended
				return string(line) == strings.Join(command, "\x00")+"\x00"
			})
			if i >= 0 {
				pid, _ = strconv.Atoi(filepath.Base(filepath.Dir(files[i])))
			}
			return pid != 0
		})
		return pid
	}
	neighbor := firstJob()
	large := neighbor + 1
	h.allocate(run(neighbor, "gpu0-1of4"), 19865)
	h.allocate(run(large, "gpu0-2of4"), 20000)
	if o := h.awaitOutcome(t, key{large, large}); o.End != model.EndOutOfMemory || len(o.Faults) > 0 {
		t.Errorf("outcome %+v, want out of memory", o)
	}
	wantNoContainer(t, engine, large)
	if j := h.Jobs()[0]; j.Phase != wire.PhaseRunning || j.Killing {
		t.Errorf("the neighbor: %+v", j)
	}
	h.killAbovePart(gpu.Excess{Job: gpu.Job{Job: neighbor, Lease: neighbor}}) // any other kill waits for kill_grace
	h.awaitOutcome(t, key{neighbor, neighbor})
}

func TestMetricsCountTheMemoryOfADividedGPUOnce(t *testing.T) {
	t.Parallel()
	h := newDividedHost(t)
	j, pid := h.run(1, "gpu0-1of4", ":")
	h.allocate(pid, 1024)
	response := httptest.NewRecorder()
	metrics.New().Handler(h.log, h.readMetrics).ServeHTTP(response, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	text := response.Body.String()
	for _, line := range []string{
		`rc_gpu_memory_used_bytes{device="box:gpu0",job_id=""} 1.073741824e+09`,
		`rc_gpu_part_memory_used_bytes{device="box:gpu0-1of4",job_id="j-1"} 1.073741824e+09`,
		`rc_gpu_part_memory_limit_bytes{device="box:gpu0-1of4"} 2.083`,
	} {
		if !strings.Contains(text, line) {
			t.Errorf("no line %s", line)
		}
	}
	if line := regexp.MustCompile(`rc_gpu_memory_.*of4.*`).FindString(text); line != "" {
		t.Errorf("a part counts as a GPU: %s", line)
	}
	j.finish(t)
}

func TestTheAgentWarnsThatVerifyScriptsSkipParts(t *testing.T) {
	t.Parallel()
	for _, parts := range []int{0, 2} {
		c := testConfig(dataDir(t), newControl(t))
		c.Verify = verifyThatFails(t)
		a := dividedAgent(t, c, parts)
		var log strings.Builder
		a.log = slog.New(slog.NewTextHandler(&log, nil))
		a.logParts()
		if warns := strings.Contains(log.String(), "verify scripts"); warns != (parts > 0) {
			t.Errorf("with %d parts, the log is %q", parts, log.String())
		}
	}
}

func TestFrameworksLearnTheSizeOfAPart(t *testing.T) {
	t.Parallel()
	const torch, jax, newJAX, tf = "PYTORCH_ALLOC_CONF", "XLA_PYTHON_CLIENT_MEM_FRACTION", "XLA_CLIENT_MEM_FRACTION", "TF_FORCE_GPU_ALLOW_GROWTH"
	const torchCap = "per_process_memory_fraction:0.233"
	type env = map[string]string
	h := newDividedHost(t)
	for i, c := range []struct {
		device    string
		vram      int64
		own, want env
	}{
		{"gpu0-1of4", 0, nil, env{gpuFractionEnv: "0.233", torch: torchCap, jax: "0.233", tf: "true"}},
		{"gpu0-2of4", 1 << 30, env{newJAX: "0.1", tf: "false"}, env{gpuFractionEnv: "0.233", torch: torchCap, newJAX: "0.1", tf: "false"}},
		{"gpu0-3of4", 1 << 30, env{"PYTORCH_HIP_ALLOC_CONF": "x", jax: "0.1"}, env{gpuFractionEnv: "0.233", torch: "x," + torchCap, jax: "0.1", tf: "true"}},
		{"gpu1", 1 << 30, nil, env{gpuFractionEnv: "0.9"}},
		{"sim", 0, nil, env{}},
	} {
		n := uint64(i + 1)
		o := order(wire.OrderStart, n, n, "true")
		o.Start.Env, o.Start.VRAMBytes = c.own, c.vram
		h.startOn(c.device, o)
		h.awaitOutcome(t, key{n, n})
		got := maps.Clone(h.handleOf(key{n, n}).Spec().Env)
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

func TestEachPyTorchReadsTheOptionsOfAJobOnAPart(t *testing.T) {
	t.Parallel()
	h := newDividedHost(t)
	for i, c := range []struct{ version, want string }{{"2.10.0", "unset"}, {"2.9.1", "expandable_segments:True"}} {
		venv := t.TempDir()
		if err := os.MkdirAll(filepath.Join(venv, "lib/python3.12/site-packages/torch-"+c.version+".dist-info"), 0o755); err != nil {
			t.Fatal(err)
		}
		n := uint64(i + 1)
		o := order(wire.OrderStart, n, n, "/bin/sh", "-c", `echo "${PYTORCH_CUDA_ALLOC_CONF-unset} $PYTORCH_ALLOC_CONF" >`+venv+"/seen")
		o.Start.Env = map[string]string{"PYTORCH_CUDA_ALLOC_CONF": "expandable_segments:True", "PATH": venv + "/bin:/usr/bin:/bin"}
		h.startOn(fmt.Sprintf("gpu0-%dof4", n), o)
		h.awaitOutcome(t, key{n, n})
		want := c.want + " expandable_segments:True,per_process_memory_fraction:0.233\n"
		if got, _ := os.ReadFile(venv + "/seen"); string(got) != want {
			t.Errorf("with PyTorch %s, the job has %q, want %q", c.version, got, want)
		}
	}
}

func TestAScriptOnAPartNeverHasBothVariablesOfJAX(t *testing.T) {
	t.Parallel()
	h := newDividedHost(t)
	for i, c := range []struct{ script, want string }{
		{"export XLA_CLIENT_MEM_FRACTION=0.1", "XLA_CLIENT_MEM_FRACTION=0.1"},
		{"export XLA_PYTHON_CLIENT_MEM_FRACTION=0.1", "XLA_PYTHON_CLIENT_MEM_FRACTION=0.1"},
		{"false && export XLA_CLIENT_MEM_FRACTION=0.1", "XLA_CLIENT_MEM_FRACTION=0.233"},
	} {
		dir := t.TempDir()
		if err := os.WriteFile(dir+"/run.sh", []byte(c.script+"\nenv | grep ^XLA_ >seen"), 0o600); err != nil {
			t.Fatal(err)
		}
		n := uint64(i + 1)
		o := order(wire.OrderStart, n, n, "/bin/sh", "run.sh")
		o.Start.Cwd = dir
		h.startOn(fmt.Sprintf("gpu0-%dof4", n), o)
		h.awaitOutcome(t, key{n, n})
		if got, _ := os.ReadFile(dir + "/seen"); string(got) != c.want+"\n" {
			t.Errorf("after %q, the job has %q, want %q", c.script, got, c.want)
		}
	}
}

func TestACommandInsideAJobOnAPartInheritsItsPyTorchOptions(t *testing.T) {
	t.Parallel()
	h := newDividedHost(t)
	outer := order(wire.OrderStart, 1, 1, "sleep", "600")
	outer.Start.Env = map[string]string{"PYTORCH_CUDA_ALLOC_CONF": "a:1"}
	h.startOn("gpu0-1of4", outer)
	h.startOn("gpu0-1of4", insideOrder(wire.OrderStart, 2, "true"))
	h.awaitOutcome(t, key{2, 1})
	env := h.handleOf(key{2, 1}).Spec().Env
	for name, want := range map[string]string{
		"PYTORCH_ALLOC_CONF":  "a:1,per_process_memory_fraction:0.233",
		"RC_MOVED_ALLOC_CONF": "PYTORCH_CUDA_ALLOC_CONF=a:1", // for PyTorch before 2.10
	} {
		if env[name] != want {
			t.Errorf("%s is %q, want %q", name, env[name], want)
		}
	}
	h.Order(t.Context(), order(wire.OrderKill, 1, 1))
	h.awaitOutcome(t, key{1, 1})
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
