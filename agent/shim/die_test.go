package shim

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	poll "rcd/internal/testing/await"
	"rcd/model"
)

func TestShimKilledAtAnyPointLeavesNobodyAndStartsNothingTwice(t *testing.T) {
	for _, c := range []struct {
		name  string
		point string // see dieAt
		kill  bool   // the job is being killed at that time
	}{
		{"as soon as it has the lock", lockName, false},
		{"when it listens", socketName, false},
		{"when it has recorded the start of the job", processName, false},
		{"when it has made the spool", outputName, false},
		{"when the cgroup is there", "cgroup", false},
		{"when the job runs", "job", false},
		{"when the job has done something", "ran", false},
		{"when the job has received its signal", "told", true},
		{"when the result is about to be written", resultName + ".*.tmp", true},
		{"when the result is there", resultName, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			if c.point == "cgroup" {
				needsCgroup(t)
			}
			cfg := job(t, `cd "$DIR"; echo x >> runs; setsid sh -c 'trap "" TERM; while :; do sleep 1; done' &
trap 'mkdir told; exit 5' TERM; mkdir ran; while :; do sleep 0.01; done`)
			cfg.Spec.Env["DIR"] = cfg.Dir
			cfg.Spec.Grace = 5 * time.Second // one process ignores SIGTERM
			cfg.shimEnv = append(cfg.shimEnv, misbehaviourName+"=die "+c.point)
			h, err := Start(cfg)
			if err != nil {
				// The job has not started, so the next shim starts it.
				if _, adoptErr := Adopt(cfg.Dir, cfg.Log); !errors.Is(adoptErr, ErrNotBegun) {
					t.Fatalf("Start: %v; then Adopt: %v", err, adoptErr)
				}
				cfg.shimEnv = nil
				h = start(t, cfg)
				awaitRuns(t, cfg.Dir)
				h.Kill(model.Kill{Reason: "cancelled"})
				wantEnd(t, await(t, h), model.EndKilled, 5, "cancelled")
			} else {
				t.Cleanup(func() { finish(t, h) })
				if c.kill {
					awaitRuns(t, cfg.Dir)
					h.Kill(model.Kill{Reason: "cancelled"})
				}
				r := await(t, h)
				died := r.End == model.EndSupervisorDied && r.ExitCode == nil && strings.HasPrefix(r.Reason, reasonShimDied+"; see ")
				kept := c.kill && r.End == model.EndKilled && r.ExitCode != nil && *r.ExitCode == 5
				if !died && !kept || len(r.Faults) > 0 {
					t.Errorf("result %+v", r)
				}
			}
			raw, _ := os.ReadFile(filepath.Join(cfg.Dir, "runs"))
			if n := strings.Count(string(raw), "x"); n > 1 {
				t.Errorf("the job ran %d times", n)
			}
			wantNobody(t, h)
			if path, err := cgroupOf(h.dir); err != nil {
				t.Error(err)
			} else if _, err := os.Stat(path); path != "" && !os.IsNotExist(err) {
				t.Errorf("%s still exists: %v", path, err)
			}
		})
	}
}

func awaitRuns(t *testing.T, dir string) {
	t.Helper()
	poll.True(t, "the job runs", func() bool { _, err := os.Stat(filepath.Join(dir, "ran")); return err == nil })
}

// A Go program without memory ends itself. This shim has a limited address space.
func TestShimThatRunsOutOfMemoryIsADeadShim(t *testing.T) {
	t.Parallel()
	cfg := acting(t, "wait,setsid,leave,deaf")
	cfg.shimEnv = append(cfg.shimEnv, misbehaviourName+"=eat address-space")
	h := start(t, cfg)
	escapee := last(t, h)
	starve(t, h)
	wantStarved(t, h, escapee)
	raw, _ := os.ReadFile(filepath.Join(h.dir, logName))
	if text := string(raw); !strings.Contains(text, "fatal error: ") && !strings.Contains(text, "failed to allocate") { // the latter with -race
		t.Errorf("it ended for another reason: %s", raw)
	}
}

// The OOM killer selects the largest process of a full memory cgroup, adjusted by the scores, which
// a test cannot lower everywhere.
func TestKernelOutOfMemoryEndsAHungryJobAndItsShimReports(t *testing.T) {
	group := memoryCgroup(t)
	for range 5 {
		before := group.kills()
		h := start(t, acting(t, "hungry"))
		status := awaitOutput(t, h, 6)
		group.take(t, shimOf(h), status.Job)
		if err := proc.Signal(status.Job, unix.SIGWINCH); err != nil {
			t.Fatal(err)
		}
		// If the shim needs a page before the memory of the job is free, the kernel may kill it, too.
		if r := await(t, h); r.End != model.EndSupervisorDied || group.kills() < before+2 {
			wantEnd(t, r, model.EndSignaled, 137, "")
			return
		}
	}
	t.Error("the kernel has killed the shim each time")
}

func TestKernelOutOfMemoryThatTakesTheShimEndsTheJob(t *testing.T) {
	group := memoryCgroup(t)
	cfg := acting(t, "wait,setsid,leave,deaf")
	cfg.shimEnv = append(cfg.shimEnv, misbehaviourName+"=eat")
	h := start(t, cfg)
	escapee := last(t, h)
	group.take(t, shimOf(h))
	starve(t, h)
	wantStarved(t, h, escapee)
}

func starve(t *testing.T, h *Handle) {
	t.Helper()
	if err := proc.Signal(shimOf(h), unix.SIGWINCH); err != nil {
		t.Fatal(err)
	}
}

func wantStarved(t *testing.T, h *Handle, escapee proc.ID) {
	t.Helper()
	job := h.Status().Job
	if r := await(t, h); r.End != model.EndSupervisorDied || r.ExitCode != nil || len(r.Faults) > 0 {
		t.Errorf("result %+v", r)
	}
	if proc.Alive(job) || proc.Alive(escapee) {
		t.Error("the job still runs")
	}
	wantNobody(t, h)
}

// memory is a cgroup with a memory limit, of version 1 or 2.
type memory string

// memoryBound is more than a shim uses and less than it can allocate within a second.
const memoryBound = "100000000"

// memoryCgroup creates a cgroup below the test's own, or skips the test.
func memoryCgroup(t *testing.T) memory {
	t.Helper()
	own, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		t.Skip(err)
	}
	var problems []error
	for line := range strings.Lines(string(own)) {
		fields := strings.SplitN(strings.TrimSpace(line), ":", 3)
		for _, try := range []struct{ controller, mount, bound string }{
			{"memory", "/sys/fs/cgroup/memory", "memory.limit_in_bytes"}, {"", "/sys/fs/cgroup", "memory.max"}, {"", "/sys/fs/cgroup/unified", "memory.max"},
		} {
			if len(fields) != 3 || fields[1] != try.controller {
				continue
			}
			path := filepath.Join(try.mount, fields[2], "rc-test-"+strconv.Itoa(os.Getpid())+"-"+strings.ToLower(t.Name()))
			if err := os.Mkdir(path, 0o755); err != nil {
				problems = append(problems, err)
				continue
			}
			t.Cleanup(func() {
				poll.NoError(t, "the removal of "+path, func() error { return unix.Rmdir(path) })
			})
			if err := os.WriteFile(filepath.Join(path, try.bound), []byte(memoryBound), 0); err != nil {
				problems = append(problems, err)
				continue
			}
			return memory(path)
		}
	}
	t.Skipf("no memory cgroup can be made here: %v", errors.Join(problems...))
	return ""
}

// kills returns how many processes of the cgroup the OOM killer has ended.
func (m memory) kills() (n int) {
	for _, name := range []string{"memory.events", "memory.oom_control"} { // of cgroup v2 and v1
		text, _ := os.ReadFile(filepath.Join(string(m), name))
		if _, rest, ok := strings.Cut(string(text), "oom_kill "); ok {
			_, _ = fmt.Sscan(rest, &n)
		}
	}
	return n
}

func (m memory) take(t *testing.T, processes ...proc.ID) {
	t.Helper()
	for _, id := range processes {
		if err := os.WriteFile(filepath.Join(string(m), "cgroup.procs"), []byte(strconv.Itoa(id.PID)), 0); err != nil {
			t.Skipf("cannot move processes to another memory cgroup here: %v", err)
		}
	}
}
