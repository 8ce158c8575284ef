package gpu

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"rcd/agent/probe"
	"rcd/model"
)

// The GPU of a bench has 24 GiB, so each of four parts has 5959 MiB.
const (
	partA, partB, partC = "gpu0-1of4", "gpu0-2of4", "gpu0-3of4"
	limitMiB            = 5959
)

var secondJob = Job{Job: 2, Lease: 2}

// dividedBench is a bench whose GPU has parts.
type dividedBench struct {
	*bench
	// Guarded by bench.lock.
	held   map[string][]Job
	kills  []Excess
	raised []string // the devices with a fault
}

func onParts(t *testing.T, name string, test func(t *testing.T, b *dividedBench)) {
	sees := probe.SeesHostPIDs
	probe.SeesHostPIDs = func() bool { return true }
	defer func() { probe.SeesHostPIDs = sees }()
	onBench(t, name, func(t *testing.T, whole *bench) {
		b := &dividedBench{bench: whole, held: map[string][]Job{}}
		b.divide(4)
		test(t, b)
	})
}

// divide replaces Health as a new agent with another number of parts does.
func (b *dividedBench) divide(parts int) { b.configure("gpu0", parts) }

// configure is divide with a name for the GPU.
func (b *dividedBench) configure(name string, parts int) {
	b.stop()
	devices, err := New(Config{
		Devices: []Device{{Name: name, Bind: "GPU-0", Parts: parts}}, DataDir: b.dir, Root: b.root, Library: b, Log: slog.New(slog.DiscardHandler),
		Fault: func(device, _ string) error { b.with(func() { b.raised = append(b.raised, device) }); return nil },
	})
	if err == nil {
		_, err = devices.Look(b.t.Context())
	}
	if err != nil {
		b.t.Fatal(err)
	}
	h := NewHealth(devices, func() map[uint64]probe.Meaning { return nil }, func(device string) (jobs []Job) { b.with(func() { jobs = b.held[device] }); return jobs })
	h.Trees = func() (trees []Tree) { b.with(func() { trees = b.trees }); return trees }
	h.Stop = func(j Job) { b.with(func() { b.stopped[j] = true }) }
	h.Kill = func(e Excess) { b.with(func() { b.kills = append(b.kills, e) }) }
	h.Restore(b.boot)
	for device, jobs := range b.held {
		for i, j := range jobs {
			h.Adopt(j, []string{device}, i > 0)
			h.Began([]string{device}, 0)
			h.Measure(j)
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var wait sync.WaitGroup
	wait.Go(func() { h.Run(ctx) })
	b.Health, b.stop = h, func() { cancel(); wait.Wait() }
}

func (b *dividedBench) GPUs(context.Context) ([]probe.GPU, error) {
	return []probe.GPU{{UUID: "GPU-0", Facts: probe.Facts{"vram": "24576M"}}}, nil
}

// run starts a job with one process. It returns that process, which the driver does not list yet.
func (b *dividedBench) run(device string, j Job, mib uint64) (p probe.Process, kill func()) {
	inside := len(b.held[device]) > 0
	b.with(func() { b.held[device] = append(b.held[device], j) })
	b.Admit(b.t.Context(), j, []string{device}, inside)
	b.Measure(j)
	return b.process("python", mib, j)
}

// release ends the lease on a device, and returns what it has left.
func (b *dividedBench) release(device string) string {
	left := b.Verify(b.t.Context(), []string{device})[device]
	b.LeaseOver([]string{device})
	jobs := b.held[device]
	for _, j := range jobs {
		b.Forget(j)
	}
	b.with(func() {
		delete(b.held, device)
		b.trees = slices.DeleteFunc(slices.Clone(b.trees), func(t Tree) bool { return slices.Contains(jobs, t.Job) })
	})
	return left
}

// killsAfter returns the kills so far, after some seconds.
func (b *dividedBench) killsAfter(seconds time.Duration) (kills []Excess) {
	time.Sleep(seconds * time.Second)
	synctest.Wait()
	b.with(func() { kills = slices.Clone(b.kills) })
	return kills
}

// labeled reads the GPU, and returns the devices that are used outside rc, and those that are full.
func (b *dividedBench) labeled() (outside, full []string) {
	labels, err := b.Outside(b.t.Context())
	if err != nil {
		b.t.Fatal(err)
	}
	return slices.Sorted(maps.Keys(labels)), slices.Sorted(maps.Keys(b.Full()))
}

func (b *dividedBench) wantNoLabels(when string) {
	b.t.Helper()
	if outside, full := b.labeled(); len(outside)+len(full) > 0 {
		b.t.Errorf("%s: used outside %v, full %v; want neither", when, outside, full)
	}
}

func (b *dividedBench) passes(device string) bool {
	b.labeled()
	return slices.Contains(b.Passed(), model.PassedCheck{Device: device, Check: model.CheckLeftovers})
}

func TestOnlyTheJobThatOutgrowsItsPartIsKilled(t *testing.T) {
	onParts(t, "within a second, at any age, once", func(t *testing.T, b *dividedBench) {
		first, _ := b.run(partA, firstJob, limitMiB)
		second, _ := b.run(partB, secondJob, limitMiB)
		b.setUse(0, first, second)
		if kills := b.killsAfter(122); len(kills) > 0 {
			t.Fatalf("within the limit: %+v", kills)
		}
		second.UsedBytes += oneMiB
		b.setUse(0, first, second)
		want := []Excess{{Job: secondJob, Device: partB, Own: second.UsedBytes, Used: second.UsedBytes, Limit: model.PartBytes(24<<30, 4)}}
		if soon, later := b.killsAfter(1), b.killsAfter(5); !slices.Equal(soon, want) || !slices.Equal(later, want) {
			t.Errorf("kills %+v and then %+v, want %+v", soon, later, want)
		}
	})
	onParts(t, "never for memory that is not proven to be its own", func(t *testing.T, b *dividedBench) {
		own, _ := b.run(partA, firstJob, 4000)
		foreign, _ := b.process("python", 4000, Job{})
		b.setUse(4000, own, foreign, probe.Process{PID: deadPID, UsedBytes: 4000 * oneMiB})
		if kills := b.killsAfter(20); len(kills) > 0 {
			t.Errorf("kills %+v", kills)
		}
	})
	onParts(t, "for the memory of an exited process only if it lasts", func(t *testing.T, b *dividedBench) {
		last, exit := b.run(partA, firstJob, limitMiB)
		startNext := func() (earlier probe.Process) {
			b.setUse(0, last)
			b.killsAfter(5)
			exit()
			earlier = last
			last, exit = b.process("python", limitMiB, firstJob)
			b.setUse(0, earlier, last)
			return earlier
		}
		for range 3 {
			startNext()
			if kills := b.killsAfter(3); len(kills) > 0 {
				t.Fatalf("while the driver frees the memory of the last program: %+v", kills)
			}
		}
		startNext()
		if kills := b.killsAfter(5); len(kills) != 1 || kills[0].Own != 2*limitMiB*oneMiB {
			t.Errorf("kills %+v, want one for the memory of both programs", kills)
		}
	})
	onParts(t, "the largest job of a lease, and no other while it dies", func(t *testing.T, b *dividedBench) {
		small, _ := b.run(partA, firstJob, 3000)
		large, _ := b.run(partA, Job{Job: 5, Lease: 1}, 4000)
		b.setUse(0, small, large)
		b.killsAfter(1)
		large.UsedBytes = 2990 * oneMiB
		b.setUse(0, small, large)
		if kills := b.killsAfter(3); len(kills) != 1 || kills[0].Job.Job != 5 || kills[0].Used != 7000*oneMiB {
			t.Errorf("kills %+v, want only job 5", kills)
		}
	})
	for name, parts := range map[string]int{"in two parts": 2, "whole": 0} {
		onParts(t, "at its old limit when the GPU is now "+name, func(t *testing.T, b *dividedBench) {
			p, _ := b.run(partA, firstJob, limitMiB+1)
			b.divide(parts)
			b.setUse(0, p)
			if kills := b.killsAfter(1); len(kills) != 1 || kills[0].Device != partA {
				t.Errorf("kills %+v", kills)
			}
			b.wantNoLabels("with the job")
		})
	}
	onParts(t, "when the GPU has been renamed", func(t *testing.T, b *dividedBench) {
		first, _ := b.run(partA, firstJob, limitMiB)
		second, _ := b.run(partB, secondJob, limitMiB+1)
		b.configure("shared", 4)
		b.setUse(0, first, second)
		if kills := b.killsAfter(3); len(kills) != 1 || kills[0].Job != secondJob {
			t.Errorf("kills %+v, want only job 2", kills)
		}
	})
	onParts(t, "not on the whole GPU", func(t *testing.T, b *dividedBench) {
		p, _ := b.run("gpu0", firstJob, 24000)
		b.setUse(0, p)
		if kills := b.killsAfter(3); len(kills) > 0 {
			t.Errorf("kills %+v", kills)
		}
		b.wantNoLabels("with the job")
	})
}

func TestALeakTakesOnlyItsOwnPartOut(t *testing.T) {
	onParts(t, "a process", func(t *testing.T, b *dividedBench) {
		leaked, _ := b.run(partA, firstJob, 5000)
		neighbor, _ := b.run(partB, secondJob, 5000)
		b.setUse(0, leaked, neighbor)
		if left := b.release(partA); strings.Count(left, "pid") != 1 || !strings.Contains(left, describe(leaked)) {
			t.Errorf("left %q, want only %s", left, describe(leaked))
		}
		b.wantNoLabels("after the leak")
		b.setUse(0, leaked)
		if left := b.release(partB); left != "" {
			t.Errorf("the neighbor has left %q", left)
		}
		if outside, _ := b.labeled(); !slices.Equal(outside, gpu0) {
			t.Errorf("after the neighbor: used outside %v, want only the whole GPU", outside)
		}
		if b.passes(partA) || !b.passes(partB) || b.passes("gpu0") {
			t.Errorf("passed %v, want only the other parts", b.Passed())
		}
		b.divide(2)
		if _, full := b.labeled(); b.passes("gpu0-1of2") || len(full) > 0 {
			t.Errorf("in two parts: passed %v, full %v", b.Passed(), full)
		}
		b.setUse(0)
		if !b.passes("gpu0-1of2") || !b.passes("gpu0") {
			t.Errorf("without the process: passed %v", b.Passed())
		}
	})
	onParts(t, "a process that a slow read has missed", func(t *testing.T, b *dividedBench) {
		leaked, exit := b.run(partA, firstJob, 1000)
		slow := observation{begun: time.Now().Add(-time.Second)}
		b.setUse(0, leaked)
		b.labeled()
		exit()
		for _, each := range b.tenantsOf(partA) {
			b.mu.Lock()
			b.updateLease(each, slow, false)
			b.mu.Unlock()
		}
		if left := b.release(partA); left == "" {
			t.Error("the leak was not found")
		}
	})
	for name, leak := range map[string]func(*dividedBench){
		"memory without a process":      func(b *dividedBench) { b.setUse(4000) },
		"a process that was never seen": func(b *dividedBench) { b.setUse(0, probe.Process{PID: deadPID, UsedBytes: 4000 * oneMiB}) },
	} {
		onParts(t, name+" makes the parts full instead", func(t *testing.T, b *dividedBench) {
			b.run(partA, firstJob, 0)
			b.run(partB, secondJob, 0)
			leak(b)
			b.wantNoLabels("while the driver may still free it")
			if left := b.release(partA); left != "" || b.Full()[partA] == nil {
				t.Errorf("left %q, full %v", left, b.Full())
			}
			if left := b.release(partB); left != "" {
				t.Errorf("the neighbor has left %q", left)
			}
		})
	}
}

func TestPartsAreFullAboveHalfAPartOfForeignMemory(t *testing.T) {
	onParts(t, "beside a job", func(t *testing.T, b *dividedBench) {
		own, _ := b.run(partA, firstJob, 5000)
		foreign, _ := b.process("python", limitMiB/2, Job{})
		b.setUse(0, own, foreign)
		if outside, full := b.labeled(); len(outside) != 5 || len(full) > 0 || len(b.Warnings([]string{partB})) != 1 {
			t.Errorf("at half a part: used outside %v, full %v", outside, full)
		}
		foreign.UsedBytes += oneMiB
		b.setUse(0, own, foreign)
		if _, full := b.labeled(); !slices.Equal(full, model.PartNames("gpu0", 4)) {
			t.Errorf("full %v, want the parts, and not the whole GPU", full)
		}
	})
}

func TestANeighborCausesNoWarningAndIsNotInTheFigures(t *testing.T) {
	onParts(t, "while it computes", func(t *testing.T, b *dividedBench) {
		own, _ := b.run(partA, firstJob, 1000)
		neighbor, _ := b.run(partB, secondJob, 5000)
		b.setUse(0, own, neighbor)
		b.with(func() { b.state = probe.State{Measured: true, Utilization: 1} })
		b.killsAfter(30)
		b.wantNoLabels("with two jobs")
		used := b.Resources(firstJob)
		if used.PeakGPUBytes != own.UsedBytes || used.GPUSamples > 0 || used.Disturbed() || !strings.Contains(used.Conditions()[0].Outsider, "j-2") {
			t.Errorf("used %+v with %+v", used, used.Conditions())
		}
		if lines := b.Warnings([]string{partC}); len(lines) > 0 {
			t.Errorf("warnings %q", lines)
		}
		limit := model.PartBytes(24<<30, 4)
		if l := b.Latest()[partA]; l.Utilization != nil || *l.MemoryUsed != own.UsedBytes || l.MemorySize != limit {
			t.Errorf("latest %+v", l)
		}
		if u := b.Uses(t.Context(), "box", []string{partA})[0]; u.Utilization != nil || u.MemoryUsed != own.UsedBytes || u.MemorySize != limit {
			t.Errorf("use %+v", u)
		}
		if idle, measured := b.Idle([]string{partA}); idle != 0 || !measured {
			t.Errorf("idle for %v on a busy GPU, measured %t", idle, measured)
		}
		b.with(func() { b.state = probe.State{Measured: true, Idle: true} })
		b.killsAfter(30)
		if idle, _ := b.Idle([]string{partA}); idle == 0 {
			t.Error("not idle on an idle GPU")
		}
	})
}

func TestErrorsOfADividedGPU(t *testing.T) {
	onParts(t, "that of a program is noted only on jobs that fail", func(t *testing.T, b *dividedBench) {
		b.run(partA, firstJob, 0)
		b.run(partB, secondJob, 0)
		b.report("gpu0", probe.Event{XID: 31})
		if note, broken := b.Conclude(t.Context(), firstJob, []string{partA}, false); note != "" || broken {
			t.Errorf("after success: %q, broken %t", note, broken)
		}
		if note, broken := b.Conclude(t.Context(), secondJob, []string{partB}, true); !strings.Contains(note, "another part") || broken {
			t.Errorf("after a failure: %q, broken %t", note, broken)
		}
	})
	onParts(t, "that of the device concerns all parts", func(t *testing.T, b *dividedBench) {
		b.run(partA, firstJob, 0)
		b.run(partB, secondJob, 0)
		b.report("gpu0", probe.Event{XID: probe.XIDOffTheBus})
		b.killsAfter(7)
		b.with(func() {
			if want := b.devices.Names("gpu0"); !slices.Equal(b.raised, want) || len(b.stopped) != 2 {
				t.Errorf("faults of %v, want %v; stopped %v", b.raised, want, b.stopped)
			}
		})
	})
}
