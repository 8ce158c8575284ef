package gpu

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"rcd/agent/probe"
	"rcd/model"
)

// full reads the GPU, and returns who fills it.
func (b *bench) full() string {
	b.label()
	return b.Full()["gpu0"][model.FullLabel]
}

func (b *bench) wantFull(when, want string) {
	b.t.Helper()
	if got := b.full(); !strings.Contains(got, want) || (got == "") != (want == "") {
		b.t.Errorf("%s: full by %q, want %q", when, got, want)
	}
}

func TestAGPUIsFullWhileOthersHaveMoreThanHalfOfItsMemory(t *testing.T) {
	const half = 12 << 10
	for _, c := range []struct {
		name    string
		program string
		mib     []uint64
		hidden  uint64
		want    string
	}{
		{name: "half", program: "python", mib: []uint64{half}},
		{name: "more", program: "python", mib: []uint64{half + 1}, want: "python (pid"},
		{name: "two together", program: "python", mib: []uint64{7 << 10, 6 << 10}, want: "7 GiB"},
		{name: "no process is listed", hidden: half + 1, want: "an unknown process (12 GiB)"},
		{name: "the server of MPS", program: "nvidia-cuda-mps", mib: []uint64{20 << 10}},
	} {
		onBench(t, c.name, func(t *testing.T, b *bench) {
			var all []probe.Process
			for _, mib := range c.mib {
				p, _ := b.process(c.program, mib, Job{})
				all = append(all, p)
			}
			b.setUse(c.hidden, all...)
			b.wantFull("with the processes", c.want)
			b.setUse(0)
			b.wantFull("without them", "")
		})
	}
}

func TestOnlyTheMemoryOfOthersFillsALeasedGPU(t *testing.T) {
	onBench(t, "an outsider", func(t *testing.T, b *bench) {
		b.start(firstJob)
		own, _ := b.process("train", 4000, firstJob)
		other, _ := b.process("python", 19000, Job{})
		b.setUse(0, own, other)
		b.wantFull("during the job", fmt.Sprint("python (pid ", other.PID))
	})
	onBench(t, "the job and its leftovers", func(t *testing.T, b *bench) {
		b.start(firstJob)
		own, _ := b.process("train", 20000, firstJob)
		b.setUse(0, own)
		b.wantFull("during the job", "")
		b.setUse(20000)
		b.wantFull("with memory of no process", "")
		if b.end() == "" {
			t.Fatal("no leftover")
		}
		b.wantFull("after the job", "")
	})
	onBench(t, "a leftover that no check has found", func(t *testing.T, b *bench) {
		b.start(firstJob)
		own, _ := b.process("train", 20000, firstJob)
		b.setUse(0, own)
		b.wantFull("during the job", "")
		b.LeaseOver(gpu0)
		b.with(func() { b.jobs, b.trees = nil, nil })
		b.wantFull("after the job", "")
		b.wantFull("later", "")
	})
}

func TestAGPUThatIsFilledAgainAndAgainStaysFullUntilItIsCalm(t *testing.T) {
	onBench(t, "flapping", func(t *testing.T, b *bench) {
		p, _ := b.process("python", 20000, Job{})
		const minutes = 10
		removals := 0
		for range minutes * time.Minute / (2 * OutsideEvery) {
			b.setUse(0, p)
			b.wantFull("with the process", "python")
			time.Sleep(OutsideEvery)
			b.setUse(0)
			if b.full() == "" {
				removals++
			}
			time.Sleep(OutsideEvery)
		}
		if removals < changeBurst || removals > changeBurst+minutes {
			t.Errorf("the label was removed %d times in %d minutes", removals, minutes)
		}
		b.setUse(0, p)
		b.full()
		b.setUse(0)
		time.Sleep(calmFor)
		b.wantFull("after the last process", "")
	})
}

func TestASlowReadDoesNotUndoALaterOne(t *testing.T) {
	var f fullness
	now := time.Now()
	f.update(outsider{name: "python"}, now)
	if f.update(outsider{}, now.Add(-time.Second)) {
		t.Error("the label was removed")
	}
}

func TestAGPUWithTheMemoryOfItsHostIsFullByItsLabel(t *testing.T) {
	onBench(t, "a DGX Spark", func(t *testing.T, b *bench) {
		b.SetModels(map[string]map[string]string{"gpu0": {"vram": "122880M", "unified_memory": "true"}})
		for _, c := range []struct {
			gib  uint64
			want string
		}{{108, "108 GiB"}, {60, ""}} {
			p, _ := b.process("python", c.gib<<10, Job{})
			b.with(func() { b.use = probe.Use{Processes: []probe.Process{p}} })
			b.wantFull(fmt.Sprint("with ", c.gib, " GiB"), c.want)
			if load := b.Latest()["gpu0"]; load.MemorySize != 120<<30 || *load.MemoryUsed != c.gib<<30 {
				t.Errorf("with %d GiB: %+v", c.gib, load)
			}
		}
		time.Sleep(freshFor)
		if loads := b.Latest(); len(loads) > 0 {
			t.Errorf("without a recent read: %+v", loads)
		}
	})
}
