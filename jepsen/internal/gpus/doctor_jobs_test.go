package gpus

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"rcd/agent/proc"
	"rcd/internal/testing/await"
)

// startDoctor starts rcd agent doctor behind a command like Options.Prefix. The function waits for it, and
// compares the status of a check, parts of its text and fix, and the exit code.
func startDoctor(h *Host, prefix ...string) (want func(check, status string, parts ...string)) {
	h.t.Helper()
	args := slices.Concat(prefix, []string{filepath.Join(h.Bin, "rcd"), "agent", "doctor", "--config", h.Config, "-o", "json"})
	var out strings.Builder
	cmd := exec.CommandContext(h.t.Context(), args[0], args[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = h.AgentEnv, &out, &out
	must(h.t, cmd.Start())
	return func(check, status string, parts ...string) {
		h.t.Helper()
		err := cmd.Wait()
		type line struct{ Check, Status, Text, Fix string }
		var lines []line
		matches := func(l line) bool {
			lacks := func(part string) bool { return !strings.Contains(l.Text+" "+l.Fix, part) }
			return l.Check == check && l.Status == status && !slices.ContainsFunc(parts, lacks)
		}
		if json.Unmarshal([]byte(out.String()), &lines) != nil || !slices.ContainsFunc(lines, matches) || (err != nil) != (status == "error") {
			h.t.Errorf("want %s to be %s with %q, got error %v and\n%s", check, status, parts, err, &out)
		}
	}
}

func wantCUDA(h *Host, status string, parts ...string) {
	h.t.Helper()
	startDoctor(h)("CUDA", status, parts...)
}

// hostWithCUDA returns a host whose jobs can load CUDA. Its agent has not started.
func hostWithCUDA(t *testing.T, d *Driver, prefix ...string) *Host {
	h := Start(t, d, Options{Stopped: true, Prefix: prefix})
	h.SetConfig(fmt.Sprintf("env: {LD_LIBRARY_PATH: %q}", h.InstallCUDA(d)))
	return h
}

func setRunAs(h *Host, runAs string) {
	text := strings.Replace(h.read("agent.yaml"), fmt.Sprint("run_as: ", os.Getuid()), "run_as: "+runAs, 1)
	must(h.t, os.WriteFile(h.Config, []byte(text), 0o600))
}

// wantContexts compares the GPUs on which contexts were created. None may be of root.
func wantContexts(t *testing.T, d *Driver, want ...int) {
	t.Helper()
	var got []int
	for _, call := range d.CUDACalls("cuDevicePrimaryCtxRetain") {
		got = append(got, call.GPU)
		if call.UID == 0 {
			t.Errorf("root has used GPU %d", call.GPU)
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		t.Errorf("contexts on the GPUs %v, want %v", got, want)
	}
}

func TestTheDoctorNamesWhyCUDAFailsAndQuarantinesNothing(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	h := hostWithCUDA(t, d)
	h.StartAgent()
	h.WaitState("ready", "gpu0", "gpu1")
	wantCUDA(h, "ok", "gpu0, gpu1: allocated memory")
	wantContexts(t, d, 0, 1)

	// Each fault comes in an earlier call than the one before.
	d.SetGPUReturn(1, 2, "cuMemAlloc_v2")
	wantCUDA(h, "error", "gpu1: cuMemAlloc_v2 fails with error 2;", "gpu0: allocated memory")
	d.SetGPUReturn(1, Crash, "cuDevicePrimaryCtxRetain")
	wantCUDA(h, "error", "gpu1: cuDevicePrimaryCtxRetain crashes")
	d.SetComputeMode(1, Prohibited)
	wantCUDA(h, "error", "nvidia-smi -c DEFAULT -i "+d.UUID(1))
	d.SetCUDAVisible("0")
	wantCUDA(h, "error", "instead of "+d.UUID(1))
	d.SetCUDAVisible("0,1")
	wantCUDA(h, "error", "2 GPUs instead of 1")
	d.SetReturn(Unknown, "cuInit")
	wantCUDA(h, "error", "gpu0, gpu1: cuInit fails with error 999 (CUDA_ERROR_UNKNOWN)", "modprobe")
	must(t, os.WriteFile(filepath.Join(h.Dir, "lib/libcuda.so.1"), nil, 0o644))
	wantCUDA(h, "error", "libcuda.so.1", "install")

	h.MustRC("run", "--gpus", "2", "--", "true")
	h.WaitState("ready", "gpu0", "gpu1")
	wantQuietLog(t, h)
}

func TestTheDoctorTestsInstancesOldDriversAndAJetson(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetMIG(0, 5)
	d.SetSliceUse(0, 2, 4096, Process{PID: os.Getpid(), MiB: 4096})
	h := hostWithCUDA(t, d)
	wantCUDA(h, "ok", "gpu0-mig2: not tested: in use")
	wantContexts(t, d, 0, 0, 0, 0, 1)
	d.SetCUDAVisible(d.SliceUUID(0, 0))
	wantCUDA(h, "error", "instead of "+d.SliceUUID(0, 1))
	d.SetCUDAVisible("")
	h.InstallCUDA(d, "cuDeviceGetUuid_v2")
	wantCUDA(h, "ok", "gpu0-mig4")
	d.SetMIG(0, MIGOff)
	d.Jetson()
	wantCUDA(h, "ok", "gpu0: allocated memory")
	h.SetConfig("") // without the path of the library
	wantCUDA(h, "warning", "LD_LIBRARY_PATH")
}

func TestTheDoctorSkipsGPUsThatAreNotFree(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetCount(4)
	h := hostWithCUDA(t, d)
	h.StartAgent()
	h.WaitState("ready", "gpu0")
	hold := h.MustRC("hold", "box:gpu0", "--ttl", "1h", "--reason", "test", "--detach")
	h.MustRC("exec", hold, "--", "true")
	d.SetProcesses(1, Process{PID: os.Getpid(), MiB: 2048})
	d.SetComputeMode(2, ExclusiveMode)
	d.SetGraphics(3, Process{PID: os.Getpid(), MiB: 200})
	wantCUDA(h, "ok", "gpu0: not tested: leased", "gpu1: not tested: in use by", "gpu2: not tested: in exclusive mode", "gpu3: allocated memory")
	wantContexts(t, d, 3)

	h.StopAgent()
	wantCUDA(h, "ok", "gpu0: not tested: leased", "gpu2, gpu3: allocated memory")
	h.SetConfig(fmt.Sprintf("devices: [{name: renamed, uuid: %s}]", d.UUID(0)))
	wantCUDA(h, "skipped", "gpu0 is leased")
	wantContexts(t, d, 2, 3, 3)
}

// twoNodes is a script for inMountNamespace. No GPU of this machine has the major.
const twoNodes = `mount -t tmpfs none /proc/driver
	for i in 0 1; do
		mknod -m 660 /dev/nvidia$i c 60 $i; chgrp 4711 /dev/nvidia$i
		mkdir -p /proc/driver/nvidia/gpus/0000:1$i:00.0
		echo "Device Minor: $((1-i))" >/proc/driver/nvidia/gpus/0000:1$i:00.0/information
	done`

func TestTheDoctorTestsCUDAWithTheFilterAndTheUserOfJobs(t *testing.T) {
	t.Parallel()
	prefix := inMountNamespace(t, twoNodes)
	d := NewDriver(t)
	h := hostWithCUDA(t, d)
	d.SetCUDAVisible("0,1") // only the filter hides a GPU
	startDoctor(h, prefix...)("CUDA", "ok", "gpu0, gpu1: allocated memory as the user nobody")
	setRunAs(h, "daemon") // it lacks the group of the nodes
	startDoctor(h, prefix...)("CUDA", "error", "error 100", "daemon can read and write")
}

func TestALeaseStopsATrialOfCUDA(t *testing.T) {
	t.Parallel()
	prefix := inMountNamespace(t, twoNodes)
	d := NewDriver(t)
	h := hostWithCUDA(t, d, prefix...)
	h.StartAgent()
	h.WaitState("ready", "gpu0", "gpu1")
	d.SetGPUReturn(0, Hang, "cuMemAlloc_v2")
	want := startDoctor(h, prefix...)
	await.True(t, "both trials", func() bool { return len(d.CUDACalls("cuMemAlloc_v2")) == 2 })
	calls := d.CUDACalls("cuMemAlloc_v2")
	pid := calls[slices.IndexFunc(calls, func(c CUDACall) bool { return c.GPU == 0 })].PID
	survivors, err := proc.Survivors(nil, h.Dir, nil)
	must(t, err)
	if slices.ContainsFunc(survivors.Found, func(p proc.Process) bool { return p.PID == pid }) {
		t.Error("an agent would count the trial as the survivor of a job")
	}

	_, finish := waitingJob(t, h, "gpu0")
	want("CUDA", "ok", "gpu0: not tested: leased")
	if syscall.Kill(pid, 0) == nil {
		t.Error("the trial still runs")
	}
	finish()
	h.WaitState("ready", "gpu0", "gpu1")
	wantQuietLog(t, h)
}

func TestTheDoctorStopsWhenCUDAHangs(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetCount(5)
	d.SetReturn(Hang, "cuInit")
	wantCUDA(hostWithCUDA(t, d), "error", "gpu3: cuInit did not return", "gpu4: not tested")
	for _, call := range d.CUDACalls("cuInit") {
		if syscall.Kill(call.PID, 0) == nil {
			t.Errorf("process %d still runs", call.PID)
		}
	}
}

func TestTheDoctorTriesToCreateAHomeDirectory(t *testing.T) {
	t.Parallel()
	h := Start(t, NewDriver(t), Options{Stopped: true, Config: "devices: [{name: board}]"})
	setRunAs(h, "per-user")
	homes := t.TempDir()
	must(t, os.Chmod(filepath.Dir(homes), 0o755))
	for _, tt := range []struct{ base, script, status, text string }{
		{homes, "true", "ok", homes},
		{homes + "/not/yet", "true", "ok", "not/yet"},
		{homes, "mount -t tmpfs -o ro none " + homes, "error", "read-only"},
		{homes, "mount -t tmpfs -o nr_inodes=1 none " + homes, "error", "no space"},
		{homes, "mount -t tmpfs -o mode=700 none " + homes, "warning", "chmod o+x"},
	} {
		script := fmt.Sprintf("mount -t tmpfs none /etc/default; echo HOME=%s >/etc/default/useradd; %s", tt.base, tt.script)
		startDoctor(h, inMountNamespace(t, script)...)("home", tt.status, tt.text)
	}
	if left, err := os.ReadDir(homes); err != nil || len(left) > 0 {
		t.Errorf("the doctor has left %v, error %v", left, err)
	}
}

func TestTheDoctorReadsTheMemlockLimitOfTheAgent(t *testing.T) {
	t.Parallel()
	infiniBand := inMountNamespace(t, "mkdir /dev/infiniband; touch /dev/infiniband/uverbs0")
	h := Start(t, NewDriver(t), Options{Config: "devices: [{name: board}]", Prefix: []string{"/bin/sh", "-c", `ulimit -Sl 48; exec "$@"`, "sh"}})
	h.WaitState("ready", "board")
	expectOutput(h, "run", "ulimit -l", "48")
	startDoctor(h, infiniBand...)("memlock", "warning", "only 48 KiB", "LimitMEMLOCK")
	startDoctor(h, inMountNamespace(t, "true")...)("memlock", "ok", "no InfiniBand")
}
