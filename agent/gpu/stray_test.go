package gpu

import (
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/agent/probe"
	"rcd/model"
)

// stray starts a process of secondJob, which has no GPU.
func (b *bench) stray(mib uint64) probe.Process {
	p, _ := b.process("python", mib, secondJob)
	b.with(func() { b.trees[len(b.trees)-1].Leased = []string{"cpu/0"} })
	return p
}

// straysWithin reads the GPU every second, and returns the jobs to kill.
func (b *bench) straysWithin(seconds int) (strays []Stray) {
	b.stop() // Run would read, too
	b.KillStray = func(s Stray) { strays = append(strays, s) }
	for range seconds {
		b.Read(b.t.Context(), gpu0)
		time.Sleep(time.Second)
	}
	return slices.Compact(strays)
}

func TestAJobThatComputesOnAnotherGPUIsKilled(t *testing.T) {
	onBench(t, "once it has kept 1 GiB for a few seconds", func(t *testing.T, b *bench) {
		p := b.stray(1024)
		for range 3 {
			b.setUse(0, p)
			brief := b.straysWithin(3)
			b.setUse(0)
			if brief = append(brief, b.straysWithin(1)...); len(brief) > 0 {
				t.Fatalf("after a brief use: %+v", brief)
			}
		}
		b.setUse(0, p)
		if got, want := b.straysWithin(4), []Stray{{secondJob, "gpu0", 1 << 30}}; !slices.Equal(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
	onBench(t, "not if the driver's PIDs are those of another namespace", func(t *testing.T, b *bench) {
		b.inNamespace = true
		b.restart()
		b.setUse(0, b.stray(4000))
		if got := b.straysWithin(10); len(got) > 0 {
			t.Errorf("got %+v", got)
		}
	})
	onBench(t, "not for a small or a graphics context, nor on its own GPU", func(t *testing.T, b *bench) {
		own, _ := b.process("python", 4000, firstJob)
		graphics := b.stray(4000)
		graphics.Draws = true
		b.setUse(0, own, graphics, b.stray(1023))
		if got := b.straysWithin(10); len(got) > 0 {
			t.Errorf("got %+v", got)
		}
	})
}

func TestOnlyAJobThatIsKnownToHaveOtherDevicesIsAStray(t *testing.T) {
	d := &Devices{bound: map[string]binding{
		"gpu0": {UUID: "GPU-a", PCI: "01:00.0"}, "gpu1": {UUID: "GPU-b", PCI: "02:00.0"},
		"old-name": {UUID: "GPU-a"}, "gpu0-mig0": {UUID: "MIG-c", Parent: "GPU-a"}, "partition": {UUID: "GPU-d", PCI: "01:00.0"},
	}}
	for leased, want := range map[string]bool{
		"gpu1": true, "gpu1-1of4": true, "cpu/0": true,
		"gpu0": false, "gpu1 gpu0": false, "gpu0-1of4": false, "old-name": false, "gpu0-mig0": false, "partition": false, "unknown": false,
	} {
		if got := d.isStray(Tree{Leased: strings.Fields(leased)}, "gpu0"); got != want {
			t.Errorf("a job with %s is a stray on gpu0: %v, want %v", leased, got, want)
		}
	}
	if d.isStray(Tree{Leased: []string{"gpu1"}, UUIDs: []string{"GPU-a"}}, "gpu0") {
		t.Error("a job is a stray on its own GPU after two devices have exchanged their names")
	}
}

func TestAJobOfAnotherGPUCountsAsOutsideUse(t *testing.T) {
	for name, c := range map[string]struct {
		mib         uint64
		draws, full bool
	}{"small": {mib: 400}, "graphics": {mib: 10, draws: true}, "large": {mib: 13000, full: true}} {
		onBench(t, name, func(t *testing.T, b *bench) {
			b.with(func() { b.jobs = []Job{firstJob} })
			b.Admit(t.Context(), firstJob, gpu0, false)
			b.Measure(firstJob)
			p := b.stray(c.mib)
			p.Draws = c.draws
			b.setUse(0, p)
			b.Read(t.Context(), gpu0)
			used := b.Resources(firstJob)
			if got := used.Conditions()[0]; got.Outside != model.OutsideSeen || used.PeakGPUBytes != 0 {
				t.Errorf("the GPU's own job has %+v and a peak of %d bytes, want outside use and no memory", got, used.PeakGPUBytes)
			}
			if full := len(b.Full()) > 0; full != c.full {
				t.Errorf("full: %v, want %v", full, c.full)
			}
		})
	}
}
