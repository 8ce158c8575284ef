package agent

import (
	"fmt"
	"strings"
	"testing"

	"rcd/agent/proc"
	"rcd/agent/shim"
	"rcd/model"
	"rcd/wire"
)

func TestAJobSeesTheShareOfItsLease(t *testing.T) {
	t.Parallel()
	c := newControl(t)
	startAgent(t, testConfig(dataDir(t), c))
	show := sh("echo $RC_CPUS $RC_MEMORY")
	check := func(job uint64, devices int) {
		t.Helper()
		c.ended(t, job)
		share := proc.Share{Devices: devices, HostDevices: 2}.Of(proc.HostCapacity())
		if got, _ := c.output(t, fmt.Sprint("j-", job), 0, true); got != fmt.Sprintln(share.CPUs, share.Memory) || share.Memory == 0 {
			t.Errorf("job %d printed %q, want %+v", job, got, share)
		}
	}
	c.want(1, func(*wire.StartJob) {}, show...)
	check(1, 1)
	c.want(2, func(s *wire.StartJob) { s.Devices = []string{"box:gpu0", "box:gpu1"} }, "sleep", "600")
	c.want(3, inside(2), show...) // on one of the two devices
	check(3, 2)
	c.kill(2)
	c.ended(t, 2)
}

func TestJobsInsideAHoldStayWithinItsLimits(t *testing.T) {
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	hold := holdOrder(1)
	hold.Start.MemoryBytes, hold.Start.CPUs = 48<<20, 1
	a.start1(t, hold)
	for i, c := range []struct{ own, want int64 }{{0, 48 << 20}, {32 << 20, 32 << 20}, {1 << 30, 48 << 20}} {
		o := insideOrder(wire.OrderStart, uint64(2+i), sh("dd if=/dev/zero bs=64M count=1 | sleep 600")...)
		o.Start.MemoryBytes = c.own
		a.start1(t, o)
		end := a.awaitOutcome(t, key{o.Job, 1})
		spec, err := shim.Load(a.dirOf(key{o.Job, 1}))
		if err != nil || end.End != model.EndOutOfMemory || spec.Env["RC_MEMORY"] != fmt.Sprint(c.want) || spec.Env["RC_CPUS"] != "1" {
			t.Errorf("with %d bytes: %+v, %v, %v", c.own, end, spec.Env, err)
		}
		if spec.MemoryBytes != 0 {
			t.Error("an earlier build would reject the spec")
		}
	}
}

func TestAJobIsWarnedOfALimitThatItsHostCannotReach(t *testing.T) {
	t.Parallel()
	c := newControl(t)
	startAgent(t, testConfig(dataDir(t), c))
	for i, lines := range []int{0, 1} {
		job := uint64(i + 1)
		c.want(job, func(s *wire.StartJob) { s.MemoryBytes = int64(proc.HostCapacity().Memory) + int64(i) }, "true")
		c.ended(t, job)
		if text, _ := c.output(t, model.JobID(job), 0, true); strings.Count(text, "--mem") != lines {
			t.Errorf("%d bytes above the size of the host: %q", i, text)
		}
	}
}
