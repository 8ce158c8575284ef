package proc

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestUnifiedGPUMemoryCountsForTheLeaseAndItsJob(t *testing.T) {
	g := &guard{jobs: filepath.Join(t.TempDir(), jobsUnit)}
	share := Share{Devices: 1, HostDevices: 4}
	size := share.Of(machineCapacity().below(g.jobs)).Memory
	write := func(dir, file, key string, n uint64) error {
		return os.WriteFile(filepath.Join(dir, file), fmt.Appendln(nil, key, n), 0o600)
	}
	add := func(name string, populated, ofLease, own, onGPU uint64) string {
		job := filepath.Join(g.jobs, leasesName, name)
		l := lease{path: filepath.Dir(job), share: share}
		err := errors.Join(os.MkdirAll(job, 0o700), l.mark(), ChargeGPUMemory(job, onGPU), write(job, "cgroup.events", "populated", populated),
			write(job, "memory.stat", "active_anon", own), write(l.path, "memory.stat", "active_anon", ofLease))
		if errors.Is(err, unix.EOPNOTSUPP) {
			t.Skip("the temporary directory has no extended attributes")
		} else if err != nil {
			t.Fatal(err)
		}
		return job
	}
	add("a/other", 1, size+1, size+1, 0)
	add("b/editor", 1, 30, 20, 0)
	add("b/ended", 0, 30, 0, size)
	training := add("b/training", 1, 30, 10, 2*size)
	victim, _ := chooseVictim(g.uses())
	if want := (Use{Used: 2*size + 30, Share: size, Own: 2*size + 10}); victim.cgroup != training || victim.lease != want {
		t.Errorf("victim %+v, want the training with %+v", victim, want)
	}
}
