package shim

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/agent/samepath"
	"rcd/agent/spool"
	"rcd/internal/auth/mask"
	"rcd/internal/defect"
	"rcd/model"
)

const (
	// stragglerGrace is the time between SIGTERM and SIGKILL for processes that the job left
	// behind, unless the job's own grace period is shorter.
	stragglerGrace = 2 * time.Second
	// exitTimeout is how long to wait for the exit status of a main process that has ended.
	exitTimeout = 5 * time.Second
	// sweepTries is how often a sweep is tried if the process table cannot be read.
	sweepTries = 3
	// writePause is the pause between two attempts to write the result.
	writePause = time.Second
	// dirCheckInterval is how often the shim checks whether its directory was deleted.
	dirCheckInterval = 2 * time.Second
	reasonDirDeleted = "the job's directory was deleted"
)

// killDirDeleted ends a job whose directory was deleted: no agent could find it, and its device
// would never be free.
var killDirDeleted = model.Kill{Reason: reasonDirDeleted, Cause: model.KillByHost}

// supervisor is the main goroutine of the shim. It owns the job from the start to the result.
type supervisor struct {
	dir      string
	order    order
	self     proc.ID
	log      *slog.Logger
	listener net.Listener
	board    *board
	kills    chan model.Kill // from agents
	limits   chan extendBody // from agents
	limit    limit
	attached *attachment // nil for a job without input
	memory   *os.File    // nil unless the output passes through memory
	process  processRecord
	dirFile  *os.File // the open directory, also after a rename
	usage    usage
	launched time.Time // before the fork of the main process; zero for a container
	// recordedCgroup is the cgroup in the record on disk before the fork.
	recordedCgroup string
	// containerPID is the first process of the container, as the engine reports it; 0 without one.
	containerPID int
	// containerStarted is when the engine has reported that process.
	containerStarted time.Time
	setting          *setting  // of its container; nil until that exists
	stopFile         *stopFile // nil if the job has none
	// mount is the project mount until watchMount takes it. A launch that has timed out may still set it.
	mount atomic.Pointer[samepath.Mount]
	// neighbors is set before the start of a job with --mirror-home.
	neighbors atomic.Pointer[neighbors]
	// mayHaveForked: launchJob was called, which decides whether garbage is collected.
	mayHaveForked bool
	// terminated: the shim has received SIGTERM during a shutdown of the host, like all processes.
	terminated atomic.Bool
}

// dirDeleted reports whether the directory was deleted.
func (s *supervisor) dirDeleted() bool {
	var stat unix.Stat_t
	return unix.Fstat(int(s.dirFile.Fd()), &stat) == nil && stat.Nlink == 0
}

// run supervises the job. When it returns, the result is on disk and was sent to all connected
// agents.
func (s *supervisor) run(report *reporter) {
	srv := &server{board: s.board, kills: s.kills, limits: s.limits, attached: s.attached, memory: s.memory, hello: helloBody{Version: protocolVersion, Job: s.order.Spec.Job, Shim: s.self, Stops: true}, log: s.log}
	served := make(chan struct{})
	go func() { defer close(served); srv.run(s.listener) }()
	defer s.watchShutdown()()

	result := s.withDevices(func() Result {
		return s.supervise(func() {
			report.send(message{Type: typeHello, Hello: &srv.hello, Status: s.board.now().body()})
		})
	})
	if !s.mayHaveForked {
		debug.SetGCPercent(gcPercent) // write can take days
	}
	result.JobRef = s.order.Spec.JobRef
	s.write(result)
	s.board.change(func(st *Status) { st.Phase, st.Output = Ended, int64(result.OutputLength) })
	report.send(message{Type: typeHello, Hello: &srv.hello, Status: s.board.now().body()})
	_ = s.listener.Close()
	<-served
	releaseSpace(s.dir) // last, because freeing blocks can wait for the disk
	_ = os.Remove(filepath.Join(s.dir, socketName))
}

// write writes the result to disk and retries until it succeeds. On a full disk this keeps the
// device busy until an operator frees space, which may take days; the log is on that disk, too.
func (s *supervisor) write(result Result) {
	for logged := false; ; time.Sleep(writePause) {
		err := writeLast(s.dir, resultName, kindResult, result)
		switch {
		case err == nil && logged:
			s.log.Info("wrote the result")
			return
		case err == nil || s.dirDeleted():
			return
		case !logged:
			s.log.Error("failed to write the result; retrying each second", "err", err)
			logged = true
		}
	}
}

// supervise runs the job and returns its result. started is called when the job runs.
func (s *supervisor) supervise(started func()) Result {
	defer s.attached.end()
	writer, err := s.output()
	if err != nil {
		return startFailed(s.dir, s.order.Spec.OutputStart, hostError{err})
	}
	defer s.order.Spec.lockTempDirs()()
	if s.order.Spec.Kind == model.KindHold {
		return s.hold(writer, started)
	}
	if err := s.order.Spec.checkVolumes(); err != nil {
		_ = writer.Close()
		return startFailed(s.dir, s.order.Spec.OutputStart, err)
	}
	p, err := newPump(writer, s.board, s.log)
	if err != nil {
		_ = writer.Close()
		return startFailed(s.dir, s.order.Spec.OutputStart, hostError{err})
	}
	if s.order.Spec.Stdio.Attached() {
		p.holdBack(&s.attached.readers, s.order.Spec.maxWindow(), s.dirDeleted)
	} else if !defect.Secret {
		p.hide(mask.New(s.order.Spec.Masked()))
	}
	p.terminal = s.order.Spec.hasTerminal()
	if s.memory != nil {
		p.transfer = &transfer{memory: spool.NewMemory(s.memory, writer)}
	}
	if s.order.Spec.Keyboard {
		p.keyboard = s.attached.feeder
	}
	if err := s.createCgroup(); err != nil {
		_ = writer.Close()
		return startFailed(s.dir, s.order.Spec.OutputStart, err)
	}
	defer s.removeCgroup()
	s.writeWarnings(writer)
	if s.stopFile, err = openStopFile(s.order.Spec.Stop.File); err != nil {
		s.log.Error("failed to create the stop file; the job cannot read why it is stopped", "err", err)
		s.order.Spec.Stop.File = ""
	}
	defer s.stopFile.close()
	if failed := s.awaitSyncs(writer, started); failed != nil {
		return s.endUnstarted(writer, failed)
	}
	// The job must inherit the normal score, so the shim's score is lowered after the fork.
	_ = proc.SetOOMScore(0, 0)
	start := func() (launched, *Result) { return s.launchJob(writer) }
	if s.order.Spec.Container != nil {
		started() // the agent forwards the messages about the download
		start = func() (launched, *Result) { return s.startContainer(writer) }
		defer s.startMeter()() // the program runs before start returns
	} else {
		s.launched = time.Now()
	}
	job, failed := start()
	if failed != nil {
		return s.endUnstarted(writer, failed)
	}
	_ = proc.SetOOMScore(0, oomScore)
	finishMount := s.watchMount(job.id)
	p.start(job.streams)
	if s.attached != nil {
		s.attached.feeder.start(job.stdin)
	}
	s.announce(job.id)
	if s.order.Spec.Container == nil { // only now: until its exec, the process had the memory of the shim
		defer s.startMeter()()
	}
	defer s.watchMemory()()
	result := s.watch(job.id, p, started)
	job.hangUp()
	s.awaitOutput(p)
	p.storeTransfer()
	s.explainFullDisk(&result, p)
	if err := p.backlog.Finish(filepath.Join(s.dir, tailName+roomSuffix)); err != nil {
		s.log.Error("failed to store the last output", "err", err)
	}
	result.OutsideModel = finishMount(writer)
	s.reportTempModels(writer)
	s.adviseOnContainer(writer, result)
	s.writeLastLine(result)
	if err := closeOutput(s.dir, writer); err != nil {
		s.log.Error("failed to close the spool", "err", err)
	}
	result.setOutput(s.dir, s.order.Spec.OutputStart, writer.Length(), writer.Digest())
	result.InputRead = s.attached != nil && !s.order.Spec.Keyboard && s.attached.feeder.hasWritten()
	return result
}

// awaitOutput waits until the pump has read the remaining output of a job whose processes have ended.
// On a full disk that can last until a kill, which drops the output to free the devices.
func (s *supervisor) awaitOutput(p *pump) {
	if s.board.now().Killing.Reason != "" { // for example at its time limit
		p.killed.Store(true)
	}
	p.exited.Store(true)
	finished := make(chan struct{})
	go func() { defer close(finished); p.finish() }()
	for {
		select {
		case <-finished:
			return
		case <-s.kills:
			p.killed.Store(true)
		case <-s.limits: // otherwise it would block the next kill
		}
	}
}

// endUnstarted completes the result of a job whose program has not run.
func (s *supervisor) endUnstarted(writer *spool.Writer, failed *Result) Result {
	s.releaseMount()
	_ = writer.Close()
	if from := s.order.Spec.OutputStart; uint64(writer.Length()) > from {
		failed.setOutput(s.dir, from, writer.Length(), writer.Digest())
	}
	return *failed
}

// announce records that the job runs, and reports it.
func (s *supervisor) announce(job proc.ID) {
	now := time.Now()
	s.process.Job, s.process.StartedAt = job, now.UnixNano()
	if err := writeRecord(s.dir, processName, kindProcess, s.process, replace); err != nil {
		s.log.Error("failed to record the start of the job", "err", err) // an agent can still find the processes by their marks
	}
	s.backdate(uptimeNow())
	s.board.change(func(st *Status) { st.Phase, st.Job, st.StartedAt = Running, job, now })
}

func startFailed(dir string, outputStart uint64, err error) Result {
	result := Result{Outcome: model.Outcome{End: model.EndStartFailed, Reason: clip("start: " + advised(err)), Origin: originOf(err, model.OriginJob)}}
	result.setExitCode(exitNotStarted)
	result.ProgramMissing = errors.As(err, new(programMissing))
	result.OnlyThisJob = errors.Is(err, errCgroupRemoved)
	result.setCause(err)
	_, emptyDigest, _ := spool.Recover(filepath.Join(dir, outputName))
	result.setOutput(dir, outputStart, 0, emptyDigest)
	return result
}

// lastExit waits for the exit status of a main process that has ended.
func (s *supervisor) lastExit(r *reaper) *exit {
	select {
	case e := <-r.exited:
		return &e
	case <-time.After(exitTimeout):
		s.log.Error("did not receive the exit status of the main process")
		return nil
	}
}

// sweep kills all processes of the job, and removes its container.
func (s *supervisor) sweep(root proc.ID, r *reaper, grace time.Duration) swept {
	if s.order.Spec.Container != nil {
		return s.sweepContainer(root, r, grace)
	}
	return s.sweepProcesses(root, r, grace)
}

func (s *supervisor) sweepProcesses(root proc.ID, r *reaper, grace time.Duration) swept {
	target := proc.Target{Root: root, Above: s.self, Marks: s.order.marks(), Cgroup: s.process.Cgroup}
	select {
	case <-r.childless:
		// The shim has no descendants, so only processes that others started for the job can be
		// left. These do not fork without being seen, so one scan is enough.
		if !s.launched.IsZero() && proc.NoneLeft(target, s.launched) {
			return swept{}
		}
		if found, err := proc.Find(target); err == nil && len(found) == 0 {
			return swept{}
		}
	default:
	}
	left := leftBehind(target)
	sw := sweepTree(context.Background(), target, grace)
	sw.left = left
	if sw.clean() && !s.childless(r) {
		sw.problem = reasonUnseen
	}
	return sw
}

// leftPause is how long a process may continue after the main process before it counts as left in the
// background: those of a pipeline end one after the other.
const leftPause = 50 * time.Millisecond

// leftBehind returns the processes that still run after the main process has exited; none while that
// runs.
func leftBehind(target proc.Target) []proc.Process {
	if proc.Alive(target.Root) {
		return nil
	}
	if found, err := proc.Find(target); err != nil || len(found) == 0 {
		return nil
	}
	time.Sleep(leftPause)
	found, _ := proc.Find(target)
	return proc.Describe(found)
}

// exitWait is replaced by tests.
var exitWait = proc.ExitWait

// sweepTree kills processes until none is left, or returns the remaining ones.
func sweepTree(ctx context.Context, target proc.Target, grace time.Duration) swept {
	target.ExitWait = exitWait
	return killTree(ctx, target, grace)
}

// killTree is sweepTree with the ExitWait of the caller.
func killTree(ctx context.Context, target proc.Target, grace time.Duration) swept {
	var sw swept
	for range sweepTries {
		left, err := proc.KillTree(ctx, target, grace)
		if err == nil {
			untraceable := func(p proc.Process) bool { return !proc.Traceable(target, p) }
			return swept{survivors: left, traceable: len(left) > 0 && !slices.ContainsFunc(left, untraceable)}
		}
		sw = swept{survivors: left, problem: clip(err.Error())}
		if ctx.Err() != nil {
			break
		}
	}
	return sw
}

// hold waits for the end of a lease without a process. The exit code is that of a process that
// SIGTERM ended.
func (s *supervisor) hold(writer *spool.Writer, started func()) Result {
	debug.SetGCPercent(gcPercent)
	s.announce(proc.ID{})
	started()
	defer s.limit.start().Stop()
	dirCheck := time.NewTicker(dirCheckInterval)
	defer dirCheck.Stop()
	var kill model.Kill
	for kill.Reason == "" {
		select {
		case kill = <-s.kills:
		case order := <-s.limits:
			s.moveLimit(order)
		case <-s.limit.watchdog.C:
			kill = s.limit.Kill()
		case <-dirCheck.C:
			if s.dirDeleted() {
				kill = killDirDeleted
			}
		}
	}
	s.board.change(func(st *Status) { st.Killing = kill })
	s.reportTempModels(writer)
	if err := writer.Close(); err != nil {
		s.log.Error("failed to close the spool", "err", err)
	}
	result := killed(kill)
	result.StartedAt = s.process.StartedAt
	result.setExitCode(exitHoldFinished)
	result.setOutput(s.dir, s.order.Spec.OutputStart, writer.Length(), writer.Digest())
	return result
}

// newWatchdog returns a timer on the monotonic clock. Without a limit it never fires.
func newWatchdog(limit time.Duration) *time.Timer {
	if limit > 0 {
		return time.NewTimer(limit)
	}
	t := time.NewTimer(time.Hour)
	t.Stop()
	return t
}

func killReason(reason string) string {
	if reason == "" {
		return "cancelled"
	}
	return clip(reason)
}
