package agent

import (
	"fmt"
	"testing"

	"rcd/agent/proc"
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
