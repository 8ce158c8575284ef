package fsm

import (
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
)

func TestSeveralGPUsAreWholeGPUs(t *testing.T) {
	l := began(t)
	slice := func(name string) model.DeviceSpec { return spec(name, 0, "mig", "on", "vram", "10G") }
	l.ok(register("a", "i1", slice("g0-mig0"), slice("g0-mig1"), spec("g1", 0, "vram", "80G"), spec("g2", 0, "vram", "80G")))
	if r := l.refused(command.NoMatchingDevice, submit(gpus(3, 0, 60))); !strings.Contains(r.Message, "mig=on") {
		t.Errorf("the message does not name the selector for slices: %s", r.Message)
	}
	first := l.running(l.queued(pinned("a:g1")))
	j := l.wantJob(l.queued(gpus(2, 0, 60)).Number, model.JobQueued)
	if s, err := l.m.View().survey(j, l.m.View().NowMS()); err != nil || len(s.free) != 1 || len(s.busy) != 1 {
		t.Errorf("its explanation has %d free and %d busy devices (%v)", len(s.free), len(s.busy), err)
	}
	l.ok(exited(first, "i1", 0))
	if got := l.job(j.Number).Device(); got != "a:g1,a:g2" {
		t.Errorf("it runs on %q", got)
	}
}

func TestSplittingAGPUDoesNotRepairIt(t *testing.T) {
	l := began(t)
	l.ok(register("a", "i1", spec("gpu1", 0), spec("gpu10", 0), spec("gpu2", 0)))
	l.ok(&command.DeviceFault{Device: "a:gpu1", Detail: "XID 48"})
	l.ok(&command.DeviceFault{Device: "a:gpu2", Detail: "MIG was turned on", Check: model.CheckDriver})
	split := register("a", "i2", spec("gpu1-mig0", 0), spec("gpu10", 0), spec("gpu2-mig0", 0))
	split.Replaced = []string{"gpu1", "gpu2"}
	l.ok(split)
	l.wantDevice("a:gpu1-mig0", model.DeviceUnhealthy, model.ReasonFault)
	l.wantDevice("a:gpu10", model.DeviceReady, model.ReasonNone)
	l.wantDevice("a:gpu2-mig0", model.DeviceReady, model.ReasonNone)
}
