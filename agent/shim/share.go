package shim

import (
	"context"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"rcd/agent/container"
	"rcd/agent/proc"
	"rcd/agent/spool"
	"rcd/model"
)

// usage is what a shim runs beside its job to measure and limit it.
type usage struct {
	inLease bool // the cgroup of the job is in that of its lease
	// misplaced: the engine starts the container outside of the job's cgroup.
	misplaced bool
	meter     *proc.Meter // nil before the job has its cgroup
	stop      func()
	began     time.Time // before the job had a process

	limited    bool          // the cgroup of the job has its memory limit
	outside    bool          // the job could not be started in its cgroup
	aboveLimit atomic.Uint64 // the bytes for which watchMemory has killed the job; 0: it has not
}

const (
	// noticeTimeout is how long the guard waits for the directory of a job before it kills the job.
	noticeTimeout = time.Second
	// gatherPause is the pause between two searches for the processes of a container that is starting.
	gatherPause = 2 * time.Millisecond
	// gatherPasses limits the searches in a running container that forks faster than it is moved.
	gatherPasses = 100
)

// newCgroup creates the cgroup of the job, in that of its lease if it has a share.
func (s *supervisor) newCgroup() (string, error) {
	job := model.JobID(s.order.Spec.Job)
	if share := s.order.Spec.Share; share != nil {
		path, err := proc.MakeCgroupIn(*share, job, s.order.Mark, s.dir)
		s.usage.inLease = err == nil
		if err == nil {
			return path, nil
		}
		s.log.Warn("the share of the job is not enforced", "err", err)
	}
	return makeCgroup(job, s.order.Mark, s.dir)
}

// startUsage creates the meter of the job, and starts the guard of the shares.
func (s *supervisor) startUsage() {
	s.usage.inLease = s.usage.inLease && s.process.Cgroup != ""
	s.usage.began = time.Now()
	s.limitMemory()
	target := proc.Target{Above: s.self, Marks: s.order.marks(), Since: s.self.Start, Cgroup: s.process.Cgroup}
	s.usage.meter = proc.NewMeter(target, s.order.Spec.Container != nil)
	s.usage.stop = proc.StartGuard(s.process.Cgroup, s.log, s.noteVictim)
}

// startMeter takes samples of the memory of the job.
func (s *supervisor) startMeter() (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	go s.usage.meter.Run(ctx) // it may hang with a process of the job, which must not delay the result
	return cancel
}

// noteVictim records in the directory of any job why the guard kills it.
func (s *supervisor) noteVictim(dir string, use proc.Use) {
	if dir == "" {
		return
	}
	err := proc.Respond(dir, noticeTimeout, nil, func() error { return writeRecord(dir, victimName, kindVictim, use, replace) })
	if err != nil {
		s.log.Error("failed to record why a job is killed", "dir", dir, "err", err)
	}
}

// addUsage adds to a result what the job has used, and whether it has failed for lack of memory or of
// processes. The processes of the job have ended.
func (s *supervisor) addUsage(r *Result) {
	if s.usage.meter == nil {
		return
	}
	peak, atKill := s.usage.meter.Finish()
	if peak = max(peak, s.usage.aboveLimit.Load()); peak != 0 {
		r.Used = &model.Resources{PeakHostBytes: peak}
	}
	var victim proc.Use
	byGuard := readRecord(s.dir, victimName, kindVictim, &victim) == nil
	atLimit := s.killedAtLimit()
	switch {
	case atLimit && (r.failedByItself() || r.End == model.EndExited): // also if the program has ignored it
		r.setAboveLimit(s.order.Spec.Limits.Memory)
	case !r.failedByItself():
	case byGuard:
		r.setVictim(victim)
	case atKill.Share != 0:
		r.setKernelVictim(atKill)
	case r.End != model.EndOutOfMemory:
		if limit := proc.TaskLimitReached(s.process.Cgroup); limit != 0 {
			r.Reason = fmt.Sprintf("it reached its limit of %d processes and threads", limit)
		}
	}
	// Otherwise the memory stays in use, and the next job would be killed for it.
	overusedMemory := r.End == model.EndOutOfMemory && (atLimit || atKill.Excess() > 0)
	if byGuard || overusedMemory {
		remove := proc.RemoveSharedMemory
		if !byGuard && atLimit { // the host has memory, and a later job may need the other files
			remove = proc.RemoveOwnSharedMemory
		}
		if remove(s.process.Cgroup) > 0 && r.End == model.EndOutOfMemory {
			r.Reason += "; its files in /dev/shm were removed"
		}
	}
}

// removeSharedMemory removes the files in /dev/shm of a job that had no chance to remove them. During a stop, the
// other jobs of the lease are saving their work, and may still open these files.
func (s *supervisor) removeSharedMemory(stopped bool) {
	if stopped && proc.OthersInLease(s.process.Cgroup) {
		return
	}
	if n := proc.RemoveNewSharedMemory(s.process.Cgroup, s.usage.began); n > 0 {
		s.log.Info("removed files of the job in /dev/shm", "files", n)
	}
}

// failedByItself reports whether the program has failed, and not because rc has ordered its end.
func (r *Result) failedByItself() bool {
	switch r.End {
	case model.EndSignaled, model.EndOutOfMemory:
		return true
	case model.EndExited:
		return r.ExitCode != nil && *r.ExitCode != 0
	}
	return false
}

// setVictim sets the end of a job that the guard has killed.
func (r *Result) setVictim(use proc.Use) {
	r.End, r.Origin = model.EndOutOfMemory, model.OriginJob
	r.Reason = "the host ran out, and the job was furthest above its share: " + useText(use) + "; use less memory or request more devices"
}

// setKernelVictim sets the end of a job of which the kernel has killed a process.
func (r *Result) setKernelVictim(use proc.Use) {
	r.End = model.EndOutOfMemory
	if use.Excess() > 0 {
		r.Reason = "the kernel killed a process while the job was above its share: " + useText(use) + "; use less memory or request more devices"
		return
	}
	r.Origin = model.OriginHost
	r.Reason = "the kernel killed a process although the job was within its share: " + useText(use) + "; check what else uses the memory of the host"
}

func useText(use proc.Use) string {
	if use.Own != 0 {
		return fmt.Sprintf("it used %s and its lease %s, and the share is %s", binaryBytes(use.Own), binaryBytes(use.Used), binaryBytes(use.Share))
	}
	return fmt.Sprintf("it used %s, and the share is %s", binaryBytes(use.Used), binaryBytes(use.Share))
}

// placeContainer returns the options of the engine that make the container count for its lease.
func (s *supervisor) placeContainer(ctx context.Context, c container.Container) []string {
	if !s.usage.inLease {
		return nil
	}
	options, placed := c.Engine.Placement(ctx, proc.HierarchyPath(s.process.Cgroup), s.order.Spec.Share.Of(proc.HostCapacity()).Tasks)
	s.usage.misplaced = !placed
	return options
}

// checkContainerShare handles a cgroup that was removed while the engine was starting the container.
// The engine may have recreated it without limits. The program has already started, so the job
// continues with a warning. watchMemory enforces its memory limit, and the engine still restricts it
// to its own devices.
func (s *supervisor) checkContainerShare(writer *spool.Writer) {
	if !s.usage.inLease || proc.IsJobCgroup(s.process.Cgroup) {
		return
	}
	s.usage.limited = false
	const warning = "the job's share may not be enforced, because its cgroup was removed while the container was starting"
	s.log.Warn(warning, "cgroup", s.process.Cgroup)
	output := &earlyOutput{writer: writer, board: s.board, terminal: s.order.Spec.Stdio == model.StdioTTY}
	_, _ = io.WriteString(output, "rc: warning: "+warning+"; check the host with: systemctl status rcd-jobs\n") // never fails
}

// gatherContainer moves a misplaced container into the cgroup of the job as soon as its program runs,
// because memory stays charged to the cgroup in which it was allocated. Call finish when the engine has
// reported the first process, or with 0.
func (s *supervisor) gatherContainer() (finish func(first int)) {
	if !s.usage.misplaced {
		return func(int) {}
	}
	target := proc.Target{Marks: s.order.marks(), Since: s.self.Start}
	stop, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for {
			found, moved, err := proc.Gather(target, s.process.Cgroup)
			noneMoved := found > 0 && moved == 0
			if err != nil || noneMoved {
				return
			}
			select {
			case <-stop:
				return
			case <-time.After(gatherPause):
			}
		}
	}()
	return func(first int) {
		close(stop)
		<-done
		if first != 0 {
			target.Root, _ = proc.Identify(first) // it may have cleared its environment
		}
		for range gatherPasses {
			_, moved, err := proc.Gather(target, s.process.Cgroup)
			if err != nil {
				s.log.Warn("the container does not count for the share of its lease", "err", err)
			}
			if err != nil || moved == 0 {
				return
			}
		}
	}
}
