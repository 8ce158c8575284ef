package main

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"rcd/internal/text/typed"
	"rcd/model"
	"rcd/wire"
)

// errNoDevice is CUDA_ERROR_NO_DEVICE.
const errNoDevice = 100

func abs(n int) int { return max(n, -n) }

func checkDetection(t *trial) string {
	if listed := t.output(nil, "rcd", "agent", "devices", "--config", t.writeConfig("auto", "auto")); !strings.Contains(listed, t.gpu.uuid) {
		t.Fatalf("devices: auto does not find the GPU: %s", listed)
	}
	d := t.devices()[0]
	for key, want := range map[string]string{"vendor": "nvidia", "model": t.gpu.model, "driver": t.gpu.driver, "uuid": t.gpu.uuid} {
		if got := label(d, key); got != want {
			t.Fatalf("the label %s is %q, but nvidia-smi has %q", key, got, want)
		}
	}
	vram := label(d, "vram")
	if bytes, err := typed.Size(vram); err != nil || int(bytes>>20) != t.gpu.totalMiB {
		t.Fatalf("the label vram is %q, but nvidia-smi has %d MiB", vram, t.gpu.totalMiB)
	}
	return fmt.Sprintf("the labels match nvidia-smi; CUDA %s, compute capability %s", label(d, "cuda"), label(d, "compute_cap"))
}

func checkAccount(t *trial) string {
	if !inNamespace() {
		t.skip("requires root, and a mount namespace for the accounts")
	}
	uids := []int{0}
	for _, name := range []user{ann, bob} {
		uid := t.submit(name, "-- work alloc 64").succeed().value("uid")
		if slices.Contains(uids, uid) {
			t.Fatalf("the job of %s ran with the user ID %d, which is not private", name, uid)
		}
		uids = append(uids, uid)
	}
	return "two users ran CUDA jobs in private accounts"
}

func (t *trial) wantNoGPU(j job) {
	if j.end().State == "succeeded" {
		t.Fatalf("a job with --gpus 0 used the GPU")
	}
	if j.value("error") != errNoDevice {
		t.Fatalf("%v", j)
	}
}

func checkCPUJob(t *trial) string {
	t.wantNoGPU(t.submit(ann, "--gpus 0 -- work"))
	return "a job with --gpus 0 sees no GPU"
}

func checkDeviceFilter(t *trial) string {
	if !inNamespace() {
		t.skip("requires root, outside a container")
	}
	t.wantNoGPU(t.submit(ann, "--gpus 0 -- sh -c", "CUDA_VISIBLE_DEVICES="+t.gpu.uuid+" work"))
	return "a job with --gpus 0 cannot open the GPU by setting CUDA_VISIBLE_DEVICES"
}

func checkNoFilter(t *trial) string {
	if os.Geteuid() == 0 {
		t.skip("applies only without root, where there is no device filter")
	}
	if !seesHostPIDs() {
		t.skip(needsHostPIDs)
	}
	j := t.submit(ann, "--gpus 0 -- sh -c", "CUDA_VISIBLE_DEVICES="+t.gpu.uuid+" work alloc 1024 wait")
	if d := j.end(); d.State != "killed" || !strings.Contains(d.KillReason, t.gpuName()) {
		t.Fatalf("%v", j)
	}
	return "a job with --gpus 0 that took the GPU was killed"
}

// wholeMemory is as much as a program can allocate on the idle GPU.
func (t *trial) wholeMemory() int { return t.freeMiB - idleMiB }

func (t *trial) submitLarge(as user) job {
	return t.submit(as, fmt.Sprint("-- work alloc ", t.wholeMemory()))
}

func checkKill(t *trial) string {
	first := t.submit(ann, fmt.Sprintf("-- work alloc %d wait", t.wholeMemory())).ready()
	next := t.submitLarge(bob)
	killed := time.Now().UnixMilli()
	t.rc(ann, "kill", first.id)
	gap := next.succeed().value("began") - int(killed)
	t.wantInService()
	return fmt.Sprintf("the next job started %d ms after rc kill, and allocated %d MiB", gap, t.wholeMemory())
}

func checkDaemon(t *trial) string {
	first := t.submit(ann, fmt.Sprintf("-- work daemon alloc %d wait", t.wholeMemory()))
	next := t.submitLarge(bob)
	first.succeed().value("allocated")
	next.succeed()
	t.wantInService()
	return fmt.Sprintf("rc ended a leftover daemon, and the next job allocated its %d MiB", t.wholeMemory())
}

// checkHandover measures the time from the end of one program to the start of the next. Both times
// include the driver's cleanup of a process.
func checkHandover(t *trial) string {
	const runs = 6
	medianGap := func(logs []string) int {
		var gaps []int
		for i := 1; i < len(logs); i++ {
			gaps = append(gaps, t.value(logs[i], "began")-t.value(logs[i-1], "ended"))
		}
		slices.Sort(gaps)
		if gaps[0] < 0 {
			t.Fatalf("a job started %d ms before the last one had ended", -gaps[0])
		}
		return gaps[len(gaps)/2]
	}
	loop := strings.SplitAfterN(t.runOutside("sh", "-ec", strings.Repeat("work alloc 1024; echo next;", runs)), "next", runs)

	gate := t.submit(ann, "-- work wait").ready()
	jobs := []job{gate}
	for range runs {
		jobs = append(jobs, t.submit(ann, "-- work alloc 1024"))
	}
	gate.release()
	jobs[runs].end() // polling the others would slow their handovers
	var logs []string
	for _, j := range jobs {
		logs = append(logs, j.succeed().logs())
	}
	return fmt.Sprintf("%d ms between queued jobs, and %d ms in a shell loop (medians)", medianGap(logs), medianGap(loop))
}

func checkGPUError(t *trial) string {
	faulty := t.submit(ann, "-- work fault")
	next := t.submit(bob, "-- work exit 3")
	_, xid, found := strings.Cut(faulty.end().KillReason, "reported XID")
	if !found {
		t.Fatalf("rc reports no XID for %v", faulty)
	}
	t.wantInService()
	if d := next.end(); d.ExitCode == nil || *d.ExitCode != 3 || strings.Contains(d.KillReason, "XID") {
		t.Fatalf("the next job is affected: %v", next)
	}
	return "an invalid address was reported as XID" + xid + ", and the GPU stayed in service"
}

func checkOutsideUse(t *trial) string {
	begun := time.Now()
	outsider := t.startOutside("alloc", strconv.Itoa(t.gpu.totalMiB*6/10), "wait")
	t.await("rc to notice a program that it did not start", func() error {
		d := t.devices()[0]
		if label(d, model.FullLabel) == "" || label(d, model.UsedOutsideLabel) == "" {
			return errors.New("the GPU has no label for it")
		}
		return nil
	})
	noticed := time.Since(begun)
	who := label(t.devices()[0], model.UsedOutsideLabel)
	waiting := t.submitLarge(ann)
	if state := waiting.describe().State; state != "queued" {
		t.Fatalf("a job for the full GPU is %s", state)
	}
	stop(outsider, syscall.SIGKILL)
	waiting.succeed()
	return fmt.Sprintf("rc noticed %s after %.1f s, and a job waited for it", who, noticed.Seconds())
}

func checkMeasurements(t *trial) string {
	// Both means cover the whole job, but rc and nvidia-smi sample it at different moments.
	const seconds, tolerance = 8, 35
	j := t.submit(ann, fmt.Sprintf("-- work alloc %d spin %d", t.gpu.totalMiB/4, seconds))
	var peak, busy, samples int
	for begun := time.Now(); j.describe().FinishedAt == nil && time.Since(begun) < t.patience; time.Sleep(time.Second / 2) {
		now := t.smi()
		peak, busy, samples = max(peak, now.usedMiB-t.gpu.usedMiB), busy+now.busy, samples+1
	}
	d := j.succeed().describe()
	if samples == 0 || d.Used == nil || d.Used.MeanGPUPercent == nil {
		t.Fatalf("the job was not measured")
	}
	seen := fmt.Sprintf("rc reports a peak of %d MiB and %d%% utilization; nvidia-smi reports %d MiB and %d%%", peakMiB(d), *d.Used.MeanGPUPercent, peak, busy/samples)
	if abs(peakMiB(d)-peak) > idleMiB || abs(*d.Used.MeanGPUPercent-busy/samples) > tolerance {
		t.Fatalf("%s", seen)
	}
	return seen
}

func checkFailover(t *trial) string {
	const exitCode = 7
	j := t.submit(ann, fmt.Sprint("--sync . -- work alloc 1024 wait save result exit ", exitCode)).ready()
	var peers []wire.RaftPeer
	t.decode(&peers, admin, "raft", "peers")
	leader := slices.IndexFunc(peers, func(p wire.RaftPeer) bool { return p.Leader })
	if leader < 0 {
		t.Fatalf("the cluster has no leader")
	}
	stop(t.controllers[peers[leader].ID], syscall.SIGKILL)
	stop(t.agent, syscall.SIGKILL)
	t.startAgent(t.parts)
	t.await("the new agent", func() error {
		if _, err := t.tryRC(admin, "ps"); err != nil { // the election may not be over
			return err
		}
		if peakMiB(j.describe()) == 0 && j.describe().FinishedAt == nil { // only an agent can report this
			return errors.New("it does not report the job")
		}
		return nil
	})
	if d := j.release().end(); d.ExitCode == nil || *d.ExitCode != exitCode {
		t.Fatalf("%v", j)
	}
	t.rc(ann, "cp", j.id+":result", t.path("client", "result"))
	saved, err := os.ReadFile(t.path("client", "result"))
	t.must(err)
	if number(strings.TrimSpace(string(saved))) != j.value("pid") {
		t.Fatalf("the result is %q, and not that of the original process", saved)
	}
	t.wantInService()
	return "a job kept its GPU memory, exit code and result while the leader and the agent were killed"
}
