package gpu

import (
	"testing"
	"time"

	"rcd/agent/probe"
	"rcd/model"
)

func TestConditionsCountEachSampleForItsTime(t *testing.T) {
	onBench(t, "throttling", func(t *testing.T, b *bench) {
		b.start(firstJob)
		run := func(clocks probe.Clocks, d time.Duration) {
			clocks.HasReasons = true
			b.with(func() { b.state = probe.State{Measured: true, Clocks: clocks} })
			time.Sleep(d + time.Millisecond)
		}
		run(probe.Clocks{}, 5*time.Second)
		run(probe.Clocks{LoadedMHz: 1700, Power: true}, 10*time.Second)
		early := b.Resources(firstJob)
		run(probe.Clocks{LoadedMHz: 900, Power: true, Heat: true}, 3*time.Second)
		used := b.Resources(firstJob)
		want := model.GPUConditions{Name: "gpu0", MinMHz: 900, MaxMHz: 1700, SampledS: 18, ThrottledS: 13, PowerS: 13, HeatS: 3, Outside: model.OutsideNone}
		if got := used.Conditions()[0]; got != want || !used.Disturbed() || early.Disturbed() {
			t.Errorf("got %+v, want %+v; at the power limit alone: %+v", got, want, early.Conditions())
		}
	})
}

func TestOnlyAProcessThatIsKnownToBeOutsideCounts(t *testing.T) {
	for name, c := range map[string]struct {
		process func(*bench) probe.Process
		want    model.OutsideUse
	}{
		"of the job":  {func(b *bench) probe.Process { p, _ := b.process("python", 900, firstJob); return p }, model.OutsideNone},
		"X server":    {func(b *bench) probe.Process { p, _ := b.process("Xorg", 50, Job{}); return p }, model.OutsideNone},
		"small":       {func(b *bench) probe.Process { p, _ := b.process("python", 50, Job{}); return p }, model.OutsideSeen},
		"not visible": {func(*bench) probe.Process { return probe.Process{PID: deadPID} }, model.OutsideUnsure},
	} {
		onBench(t, name, func(t *testing.T, b *bench) {
			b.start(firstJob)
			b.setUse(0, c.process(b))
			b.run(50, 2*time.Second)
			b.setUse(0)
			b.run(50, 2*time.Second)
			if used := b.Resources(firstJob); used.Conditions()[0].Outside != c.want {
				t.Errorf("got %+v, want %v", used.Conditions(), c.want)
			}
		})
	}
}
