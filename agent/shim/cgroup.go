package shim

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"rcd/agent/proc"
	"rcd/model"
)

// makeCgroup is replaced by tests of hosts without cgroups.
var makeCgroup = proc.MakeCgroup

// recordStart records that the job has started, with the cgroup that it is going to have. One that
// does not exist counts as empty. A second record before the fork would be slow: ext4 writes a file
// that replaces another one to disk, and the next replacement waits for that.
func (s *supervisor) recordStart() error {
	rec := s.process
	if spec := s.order.Spec; spec.Kind != model.KindHold {
		rec.Cgroup = proc.PlannedCgroup(spec.Share, model.JobID(spec.Job), s.order.Mark)
	}
	s.recordedCgroup = rec.Cgroup
	return writeRecord(s.dir, processName, kindProcess, rec, replace)
}

// recordCgroup corrects the record if the job has another cgroup than planned, or none.
func (s *supervisor) recordCgroup() error {
	if s.process.Cgroup == s.recordedCgroup {
		return nil
	}
	err := writeRecord(s.dir, processName, kindProcess, s.process, replace)
	if err == nil {
		s.recordedCgroup = s.process.Cgroup
	}
	return err
}

// errCgroupRemoved is the error of a job whose cgroup disappeared before the fork. systemd removes the
// empty cgroups of a unit each time it fails to restart the unit. The error does not wrap ENOENT,
// which would be reported as a missing program.
var errCgroupRemoved = errors.New("the job's cgroup was removed before the job started; submit the job again, and check the host with: systemctl status rcd-jobs")

// cgroupRemoved reports whether the cgroup at path no longer exists.
func cgroupRemoved(path string) bool {
	_, err := os.Stat(path)
	return errors.Is(err, os.ErrNotExist)
}

// lostCgroup reports whether the job's cgroup has been removed although the job needs it, either to
// enforce its share of the host or to block access to devices. An empty cgroup can be removed at
// any time.
func (s *supervisor) lostCgroup() bool {
	needsCgroup := s.usage.inLease || len(s.order.Spec.Closed) > 0
	return needsCgroup && cgroupRemoved(s.process.Cgroup)
}

// createCgroup creates the cgroup of the job, records its path, and denies the job access to closed
// devices. If the host has no cgroup v2 or the agent may not create one, the job runs without it,
// unless the spec has closed devices. An error means that the job must not start.
func (s *supervisor) createCgroup() error {
	closed := s.order.Spec.Closed
	path, err := s.newCgroup()
	if err == nil {
		s.process.Cgroup = path
		if err = s.recordCgroup(); err == nil && len(closed) > 0 {
			if err = proc.CloseDevices(path, closed); err != nil && cgroupRemoved(path) {
				err = errCgroupRemoved
			}
		}
		if err != nil {
			s.process.Cgroup, err = "", errors.Join(err, proc.RemoveCgroup(path))
		}
	}
	switch {
	case err == nil:
	case errors.Is(err, errCgroupRemoved):
		return hostError{errCgroupRemoved}
	case len(closed) > 0:
		return hostError{fmt.Errorf("cannot deny the job access to the GPUs of other devices, although that worked when the agent started: %w; restart the agent and check its log", err)}
	default:
		s.log.Warn("the job runs without a cgroup; if this shim dies, processes that changed their session and environment cannot be found", "err", errors.Join(err, s.recordCgroup()))
	}
	s.startUsage()
	return nil
}

// errLeaseFull does not wrap EAGAIN, which would count as a failure of the host.
var errLeaseFull = errors.New("the lease has reached its limit of processes and threads; stop some of them")

// fork starts the main process inside the job's cgroup, so that all its children are inside, too.
// If this fails, it starts the process outside the cgroup, unless the spec has closed devices, the
// lease is at its process limit, or the job has a share and its cgroup was removed.
func (s *supervisor) fork(path string, argv []string, attr *syscall.ProcAttr) (int, error) {
	// In a lease, the cgroup is for the container. Its client would keep the engine from using it.
	if s.process.Cgroup == "" || s.usage.inLease && s.order.Spec.Container != nil {
		return syscall.ForkExec(path, argv, attr)
	}
	dir, err := os.Open(s.process.Cgroup)
	if err == nil {
		defer func() { _ = dir.Close() }()
		inside, sys := *attr, *attr.Sys
		sys.UseCgroupFD, sys.CgroupFD = true, int(dir.Fd())
		inside.Sys = &sys
		var pid int
		if pid, err = syscall.ForkExec(path, argv, &inside); err == nil {
			return pid, nil
		}
	}
	if errors.Is(err, syscall.EAGAIN) && proc.LeaseIsFull(s.process.Cgroup) {
		return 0, errLeaseFull
	}
	if s.lostCgroup() {
		return 0, hostError{errCgroupRemoved}
	}
	if len(s.order.Spec.Closed) > 0 {
		return 0, err
	}
	pid, plainErr := syscall.ForkExec(path, argv, attr)
	if s.usage.outside = plainErr == nil; plainErr == nil {
		s.log.Warn("the job runs outside its cgroup", "cgroup", s.process.Cgroup, "err", err)
	}
	return pid, plainErr
}

// removeCgroup removes the cgroup of a job that has ended. If this fails, it is removed with the
// directory, or when an agent starts.
func (s *supervisor) removeCgroup() {
	defer s.usage.stop() // last: the guard waits for the removal of a job that it has killed
	if s.process.Cgroup == "" {
		return
	}
	if err := proc.RemoveCgroup(s.process.Cgroup); err != nil {
		s.log.Error("failed to remove the job's cgroup", "err", err)
	}
}

// cgroupOf returns the cgroup of the job in a directory, "" if it has none.
func cgroupOf(dir string) (string, error) {
	var rec processRecord
	err := readRecord(dir, processName, kindProcess, &rec)
	if errors.Is(err, os.ErrNotExist) {
		return "", nil
	}
	return rec.Cgroup, err
}

// removeCgroupOf removes the cgroup of a job that has ended, if it exists. It fails if the cgroup
// has processes.
func removeCgroupOf(dir string) error {
	path, err := cgroupOf(dir)
	if errors.Is(err, ErrCorrupt) || path == "" && err == nil {
		return nil // RemoveCgroups finds it by its owner
	}
	if err != nil {
		return err
	}
	return proc.RemoveCgroup(path)
}

// removeCgroupByMark removes the cgroup of a job whose shim has died. It searches by name, because
// the shim may have died before it recorded or marked the cgroup.
func removeCgroupByMark(mark string) error {
	path, err := cgroupByMark(mark)
	if path == "" {
		return err
	}
	return proc.RemoveCgroup(path)
}

// cgroupByMark returns the cgroup of the job with a mark, "" if there is none.
func cgroupByMark(mark string) (string, error) {
	list, err := proc.JobCgroups()
	for _, c := range list {
		if strings.HasSuffix(c.Path, "-"+proc.MarkID(mark)) {
			return c.Path, nil
		}
	}
	return "", err
}

// RemoveCgroups removes empty cgroups that interrupted jobs have left: those whose owner is a
// directory in jobs that was deleted or has a result. It ignores running jobs, other installations
// and cgroups with processes. jobs must be the same path that the jobs were started with. After an
// error some cgroups may be left, which does no harm.
func RemoveCgroups(jobs string, log *slog.Logger) error {
	list, err := proc.JobCgroups()
	if err != nil {
		return err
	}
	var problems []error
	for _, c := range list {
		if c.Populated || filepath.Dir(c.Owner) != jobs || !over(c.Owner) {
			continue
		}
		if err := proc.RemoveCgroup(c.Path); err != nil && !errors.Is(err, proc.ErrPopulated) {
			problems = append(problems, err)
			continue
		}
		log.Info("removed the cgroup of an ended job", "cgroup", c.Path)
	}
	proc.RemoveEmptyLeases()
	return errors.Join(problems...)
}

// over reports whether a directory has no job that may still run.
func over(dir string) bool {
	if _, err := os.Stat(filepath.Join(dir, specName)); errors.Is(err, os.ErrNotExist) {
		return true
	}
	_, err := os.Stat(filepath.Join(dir, resultName))
	return err == nil
}
