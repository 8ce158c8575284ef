package shim

import (
	"bytes"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/agent/container"
	"rcd/agent/proc"
	"rcd/agent/spool"
	"rcd/model"
)

// inCgroup reports whether a process is in the cgroup at path.
func inCgroup(t *testing.T, id proc.ID, path string) bool {
	t.Helper()
	raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", id.PID))
	if err != nil {
		t.Fatal(err)
	}
	return bytes.Contains(raw, []byte("/"+filepath.Base(path)+"\n"))
}

func TestJobIsBornIntoItsCgroupAndItsShimStaysOutside(t *testing.T) {
	needsCgroup(t)
	h := start(t, job(t, "echo ready; exec sleep 60"))
	status := awaitOutput(t, h, 6)
	path, err := cgroupOf(h.dir)
	if err != nil || !strings.Contains(path, "/rc-j-7-"+proc.MarkID(h.order.Mark)) || h.Tree().Cgroup != path {
		t.Fatalf("cgroup %q, %v; the handle has %q", path, err, h.Tree().Cgroup)
	}
	if !inCgroup(t, status.Job, path) || inCgroup(t, shimOf(h), path) {
		t.Errorf("the job is inside: %v; the shim is: %v", inCgroup(t, status.Job, path), inCgroup(t, shimOf(h), path))
	}
	h.Kill(model.Kill{Reason: "cancelled"})
	wantEnd(t, await(t, h), model.EndKilled, 143, "cancelled")
	wantNoCgroup(t, h, true)
}

func TestJobRunsWithoutACgroupWhereThereIsNone(t *testing.T) {
	cfg := job(t, "exit 7")
	cfg.shimEnv = append(cfg.shimEnv, misbehaviourName+"=no-cgroup")
	h := start(t, cfg)
	wantEnd(t, await(t, h), model.EndExited, 7, "")
	wantNoCgroup(t, h, false)
	if raw, err := os.ReadFile(filepath.Join(h.dir, logName)); err != nil || bytes.Count(raw, []byte("without a cgroup")) != 1 {
		t.Errorf("the shim's log does not have the warning once: %s, %v", raw, err)
	}
}

func TestJobDoesNotStartIfDevicesCannotBeClosedToIt(t *testing.T) {
	cfg := job(t, "exit 7")
	cfg.Spec.Closed = []proc.DeviceNode{{Major: 195, Minor: 1}}
	cfg.shimEnv = append(cfg.shimEnv, misbehaviourName+"=no-cgroup")
	h := start(t, cfg)
	if r := await(t, h); r.End != model.EndStartFailed || r.Origin != model.OriginHost {
		t.Errorf("result %+v", r)
	}
	s := &supervisor{log: slog.New(slog.DiscardHandler), process: processRecord{Cgroup: filepath.Join(t.TempDir(), "gone")}, order: order{Spec: cfg.Spec}}
	if pid, err := s.fork("/bin/true", []string{"x"}, &syscall.ProcAttr{Sys: &syscall.SysProcAttr{Setsid: true}}); err == nil {
		t.Errorf("it runs outside its cgroup: %v", endChild(pid))
	}
}

func TestAJobThatNeedsItsCgroupDoesNotStartAfterItWasRemoved(t *testing.T) {
	for name, need := range map[string]func(*supervisor){
		"a share":        func(s *supervisor) { s.usage.inLease = true },
		"closed devices": func(s *supervisor) { s.order.Spec.Closed = []proc.DeviceNode{{Major: 195, Minor: 1}} },
		"a container with a share": func(s *supervisor) {
			s.usage.inLease = true
			s.order.Spec.Container = &container.Container{Engine: container.Engine{Program: "/bin/true"}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := &supervisor{dir: t.TempDir(), log: slog.New(slog.DiscardHandler), order: order{Spec: specOf("true")}}
			s.process.Cgroup = filepath.Join(t.TempDir(), "gone")
			need(s)
			job, r := s.launchJob(nil)
			if r == nil {
				t.Fatalf("it runs outside its cgroup: %v", endChild(job.id.PID))
			}
			wantEnd(t, *r, model.EndStartFailed, -1, "start: "+errCgroupRemoved.Error())
			if r.Origin != model.OriginHost || !r.OnlyThisJob {
				t.Errorf("result %+v", r)
			}
		})
	}
}

func TestAJobWithAShareDoesNotStartIfItsCgroupIsRemovedJustBeforeTheFork(t *testing.T) {
	s := &supervisor{log: slog.New(slog.DiscardHandler)}
	s.usage.inLease, s.process.Cgroup = true, filepath.Join(t.TempDir(), "gone")
	pid, err := s.fork("/bin/true", []string{"true"}, &syscall.ProcAttr{Sys: &syscall.SysProcAttr{Setsid: true}})
	if err == nil {
		t.Fatalf("it runs outside its cgroup: %v", endChild(pid))
	}
	if !errors.Is(err, errCgroupRemoved) {
		t.Error(err)
	}
}

func TestARemovedCgroupIsNotBlamedOnAVolume(t *testing.T) {
	writer, err := spool.Create(t.TempDir(), 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = writer.Close() }()
	s := &supervisor{board: newBoard(), log: slog.New(slog.DiscardHandler), order: order{Spec: specOf("true")}}
	s.usage.inLease, s.process.Cgroup = true, filepath.Join(t.TempDir(), "gone")
	s.order.Spec.Directory = t.TempDir()
	s.order.Spec.Volumes = model.Volumes{{Path: "data", Hosts: []string{"box"}, Dir: t.TempDir(), Mode: model.VolumeReadOnly}}
	_, err = s.forkInDirectory("/bin/true", []string{"true"}, &syscall.ProcAttr{Sys: &syscall.SysProcAttr{Setsid: true}})
	if err = s.explainVolume(writer, err); !errors.Is(err, errCgroupRemoved) {
		t.Errorf("the job fails with: %v", err)
	}
}

func TestARemovedCgroupIsReportedAsAFaultOfTheHost(t *testing.T) {
	gone := filepath.Join(t.TempDir(), "rc-j-1-"+proc.MarkID(rand.Text()))
	makeCgroup = func(string, string, string) (string, error) { return gone, nil }
	defer func() { makeCgroup = proc.MakeCgroup }()
	s := &supervisor{dir: t.TempDir(), log: slog.New(slog.DiscardHandler), order: order{Spec: specOf("true")}}
	s.order.Spec.Closed = []proc.DeviceNode{{Major: 195, Minor: 1}}
	beforeFilter := s.createCgroup()

	s.process.Cgroup = gone
	_, err := s.fork("/bin/true", []string{"true"}, &syscall.ProcAttr{Sys: &syscall.SysProcAttr{Setsid: true}})
	beforeFork := runFailed("true", false, err)

	for _, err := range []error{beforeFilter, beforeFork} {
		if !errors.Is(err, errCgroupRemoved) || OriginOf(err) != model.OriginHost || strings.Contains(err.Error(), "lacks this file") {
			t.Errorf("origin %s: %v", OriginOf(err), err)
		}
		if !startFailed(s.dir, 0, err).OnlyThisJob {
			t.Errorf("counts against the host's devices: %v", err)
		}
	}
}

func TestJobRunsOutsideACgroupThatCannotTakeIt(t *testing.T) {
	var log bytes.Buffer
	for _, c := range []struct {
		program string
		warns   bool
	}{{"/bin/true", true}, {"/no-such-program", false}} {
		log.Reset()
		s := &supervisor{log: slog.New(slog.NewTextHandler(&log, nil)), process: processRecord{Cgroup: filepath.Join(t.TempDir(), "gone")}}
		pid, err := s.fork(c.program, []string{"x"}, &syscall.ProcAttr{Sys: &syscall.SysProcAttr{Setsid: true}})
		if (err == nil) != c.warns || (log.Len() > 0) != c.warns {
			t.Errorf("%s: %v, log %q", c.program, err, log.String())
		}
		if err == nil {
			if _, err := unix.Wait4(pid, nil, 0, nil); err != nil {
				t.Error(err)
			}
		}
	}
}

func TestTheRecordHasTheRealCgroupBeforeTheFork(t *testing.T) {
	needsCgroup(t)
	for name, c := range map[string]struct {
		share           *proc.Share
		none, rewritten bool
	}{
		"as planned":      {},
		"without a lease": {share: &proc.Share{Lease: "no/such/lease", Devices: 1, HostDevices: 1}, rewritten: true},
		"without any":     {none: true, rewritten: true},
	} {
		t.Run(name, func(t *testing.T) {
			s := &supervisor{dir: t.TempDir(), log: slog.New(slog.DiscardHandler), order: order{Spec: specOf("true"), Mark: rand.Text()}}
			s.order.Spec.Share = c.share
			if c.none {
				makeCgroup = func(string, string, string) (string, error) { return "", proc.ErrNoCgroup }
				defer func() { makeCgroup = proc.MakeCgroup }()
			}
			if err := s.recordStart(); err != nil {
				t.Fatal(err)
			}
			first, _ := os.Stat(filepath.Join(s.dir, processName))
			if err := s.createCgroup(); err != nil {
				t.Fatal(err)
			}
			defer s.removeCgroup()
			if path, err := cgroupOf(s.dir); err != nil || path != s.process.Cgroup || (path == "") != c.none {
				t.Errorf("recorded %q, %v; the job has %q", path, err, s.process.Cgroup)
			}
			if second, _ := os.Stat(filepath.Join(s.dir, processName)); os.SameFile(first, second) == c.rewritten {
				t.Errorf("written again: %v", !c.rewritten)
			}
		})
	}
}

func TestFailedStartLeavesNoCgroup(t *testing.T) {
	needsCgroup(t)
	h := start(t, config(t, []string{"no-such-program-here"}))
	if r := await(t, h); r.End != model.EndStartFailed {
		t.Fatalf("result %+v", r)
	}
	wantNoCgroup(t, h, true)
}

// A shim may die after it has created its cgroup and before it has marked it.
func TestUnmarkedCgroupOfADeadShimIsFoundByItsName(t *testing.T) {
	needsCgroup(t)
	mark := rand.Text()
	path, err := proc.MakeCgroup("j-7", mark, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.Removexattr(path, "user.rc.job"); err != nil {
		t.Fatal(err)
	}
	if err := removeCgroupByMark(mark); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(path); !os.IsNotExist(err) {
		t.Errorf("still exists: %v", err)
		_ = proc.RemoveCgroup(path)
	}
}

func TestOnlyLeftoversOfEndedJobsAreRemoved(t *testing.T) {
	needsCgroup(t)
	jobs, others := t.TempDir(), t.TempDir()
	leave := func(parent, name string, files ...string) string {
		t.Helper()
		dir := filepath.Join(parent, name)
		path, err := proc.MakeCgroup(name, rand.Text(), dir)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = proc.RemoveCgroup(path) })
		for _, file := range files {
			if err := os.MkdirAll(dir, 0o700); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(dir, file), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		return path
	}
	populated := leave(jobs, "populated")
	s := &supervisor{log: slog.New(slog.DiscardHandler), process: processRecord{Cgroup: populated}}
	pid, err := s.fork("/bin/sleep", []string{"sleep", "60"}, &syscall.ProcAttr{Sys: &syscall.SysProcAttr{Setsid: true}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = endChild(pid) })
	cgroups := map[string]bool{ // stays
		populated:                             true,
		leave(jobs, "gone"):                   false,
		leave(jobs, "being removed", "acked"): false,
		leave(jobs, "ended", "spec.cbor", "result.cbor"): false,
		leave(jobs, "about to run", "spec.cbor"):         true,
		leave(others, "neighbour"):                       true,
	}
	if err := os.Mkdir(filepath.Join(jobs, "empty"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := RemoveCgroups(jobs, slog.New(slog.DiscardHandler)); err != nil {
		t.Fatal(err)
	}
	for path, stays := range cgroups {
		if _, err := os.Stat(path); (err == nil) != stays {
			t.Errorf("%s: %v; want it to stay: %v", path, err, stays)
		}
	}
}

func TestDirectoryStaysWhileItsCgroupHasProcesses(t *testing.T) {
	needsCgroup(t)
	dir := t.TempDir()
	path, err := proc.MakeCgroup("j-7", rand.Text(), dir)
	if err != nil {
		t.Fatal(err)
	}
	if err := writeRecord(dir, processName, kindProcess, processRecord{Cgroup: path}, replace); err != nil {
		t.Fatal(err)
	}
	s := &supervisor{log: slog.New(slog.DiscardHandler), process: processRecord{Cgroup: path}}
	pid, err := s.fork("/bin/sleep", []string{"sleep", "60"}, &syscall.ProcAttr{Sys: &syscall.SysProcAttr{Setsid: true}})
	if err != nil {
		t.Fatal(err)
	}
	if err := RemoveDir(dir); !errors.Is(err, proc.ErrPopulated) {
		t.Errorf("error %v, want ErrPopulated", err)
	}
	if _, err := os.Stat(dir); err != nil {
		t.Error(err)
	}
	if err := endChild(pid); err != nil {
		t.Fatal(err)
	}
	if err := RemoveDir(dir); err != nil {
		t.Error(err)
	}
	if _, err := os.Stat(path); !os.IsNotExist(err) {
		t.Errorf("the cgroup still exists: %v", err)
	}
}
