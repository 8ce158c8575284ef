package proc

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// guardedBound is the memory.max of the jobs in these tests. After the reserve of 32 MiB, a
	// lease with a quarter of the devices gets 56 MiB.
	guardedBound = 256 * mib
	// guardedStall is the expected memory.high, which leaves 3/8 of the reserve free.
	guardedStall = 244 * mib
)

func anonStat(bytes uint64) string { return fmt.Sprintf("active_anon %d\nkernel 0\n", bytes) }

// guardOfFiles returns a guard whose cgroups are ordinary directories, and whose leases have this memory.stat.
func guardOfFiles(t *testing.T, stat string) *guard {
	jobs := tree(t, map[string]string{
		"cgroup.procs": "", "memory.max": fmt.Sprint(guardedBound), "memory.stat": stat,
		leasesName + "/memory.stat": stat, leasesName + "/memory.high": "max",
	})
	return &guard{jobs: jobs, leases: filepath.Join(jobs, leasesName), log: slog.New(slog.DiscardHandler),
		beforeKill: func(string, Use) {}, readPools: poolsOf, limited: time.Now()}
}

// addGuardedJob adds a lease with a quarter of the devices and one job, and returns the cgroup of the job.
func addGuardedJob(t *testing.T, g *guard, name string, used uint64) string {
	l := lease{path: filepath.Join(g.leases, name), share: Share{Devices: 1, HostDevices: 4}}
	job := filepath.Join(l.path, "job")
	write := func(dir, file, text string) error { return os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600) }
	err := errors.Join(os.MkdirAll(job, 0o700), l.mark(), write(l.path, "memory.stat", anonStat(used)),
		write(job, "memory.stat", anonStat(used)), write(job, "cgroup.events", "populated 1\n"), write(job, "cgroup.kill", ""))
	if errors.Is(err, unix.EOPNOTSUPP) {
		t.Skip("the temporary directory has no extended attributes")
	} else if err != nil {
		t.Fatal(err)
	}
	return job
}

func wantStall(t *testing.T, g *guard, want uint64) {
	t.Helper()
	if high := textIn(filepath.Join(g.leases, "memory.high")); high != fmt.Sprint(want) {
		t.Errorf("memory.high is %s, want %d", high, want)
	}
}

func TestMemoryThatChangesDuringAMeasurementDoesNotDelayTheStall(t *testing.T) {
	for name, c := range map[string]struct{ before, atPools, after uint64 }{
		"constant":           {100 * mib, 100 * mib, 100 * mib},
		"grows afterwards":   {100 * mib, 100 * mib, 200 * mib},
		"shrinks beforehand": {200 * mib, 100 * mib, 100 * mib},
	} {
		t.Run(name, func(t *testing.T) {
			g := guardOfFiles(t, anonStat(c.before))
			g.readPools = func(string) ([]pool, uint64) {
				if err := writeTo(g.leases, "memory.stat", anonStat(c.after)); err != nil {
					t.Fatal(err)
				}
				return []pool{{size: guardedBound, free: guardedBound - c.atPools}}, 0
			}
			g.step()
			wantStall(t, g, guardedStall)
		})
	}
}

func TestJobsWithHugePagesStallBelowTheBoundOfTheirCgroup(t *testing.T) {
	g := guardOfFiles(t, anonStat(50*mib)+fmt.Sprintln("hugetlb", 100*mib))
	g.readPools = func(cgroup string) ([]pool, uint64) {
		pools, _ := poolsOf(cgroup)
		return pools[len(pools)-1:], 0 // without the memory of this machine
	}
	g.step()
	wantStall(t, g, guardedStall)
}

func TestTheGuardKillsOrLiftsTheStallOnlyIfMemoryIsStillShort(t *testing.T) {
	for name, c := range map[string]struct {
		other         uint64 // the memory of the job that is not the largest
		killed, ends  bool   // the largest job was killed earlier; it ends right after readPools
		wantsItKilled bool
	}{
		"the largest job continues":                 {other: 60 * mib, wantsItKilled: true},
		"the victim has not ended":                  {other: 60 * mib, killed: true},
		"the victim ends":                           {other: 60 * mib, killed: true, ends: true},
		"the largest job ends":                      {other: 60 * mib, ends: true},
		"the only job that is above its share ends": {other: 50 * mib, ends: true},
	} {
		t.Run(name, func(t *testing.T) {
			used := uint64(guardedStall)
			g := guardOfFiles(t, anonStat(used))
			largest, other := addGuardedJob(t, g, "largest", used-c.other), addGuardedJob(t, g, "other", c.other)
			if c.killed {
				g.victim, g.killedAt = largest, time.Now()
			}
			g.readPools = func(string) ([]pool, uint64) {
				pools := []pool{{size: guardedBound, free: guardedBound - used}}
				if c.ends {
					used = c.other
					if err := errors.Join(os.RemoveAll(filepath.Dir(largest)), writeTo(g.leases, "memory.stat", anonStat(used))); err != nil {
						t.Fatal(err)
					}
				}
				return pools, 0
			}
			g.step()
			isKilled := func(job string) bool { return textIn(filepath.Join(job, "cgroup.kill")) == "1" }
			if isKilled(other) || isKilled(largest) != c.wantsItKilled {
				t.Fatalf("killed the largest job: %t, the other: %t; want %t and false", isKilled(largest), isKilled(other), c.wantsItKilled)
			}
			if !c.wantsItKilled {
				wantStall(t, g, guardedStall)
			}
		})
	}
}
