package shim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/agent/spool"
	"rcd/internal/disk/durable"
	"rcd/model"
)

// ErrNotEnded means that the job has no result yet.
var ErrNotEnded = errors.New("the job has not ended")

const (
	firstRedial = 5 * time.Millisecond
	lastRedial  = time.Second
	// shimExit is how long a shim may take to exit after the result is on disk.
	shimExit = 5 * time.Second
)

// Handle is the agent's access to one job. Safe for concurrent use. It must be closed or removed;
// neither kills the job.
type Handle struct {
	dir   string
	order order
	log   *slog.Logger

	mu      sync.Mutex
	status  Status        // guarded by mu
	changed chan struct{} // guarded by mu; closed and replaced at each change
	kill    model.Kill    // guarded by mu; the requested kill
	urgent  model.Kill    // guarded by mu; the requested kill that ends all grace periods
	result  Result        // guarded by mu; valid after the end
	err     error         // guarded by mu; why an ended job has no result
	shim    proc.ID       // guarded by mu; zero if unknown
	longer  time.Duration // guarded by mu; the requested limit, 0 if none
	since   uptime        // guarded by mu; the requested start of the limit, 0 if none
	warn    bool          // guarded by mu; see Warn
	memory  *os.File      // guarded by mu; has the output of a running transfer, or a spool.Recent; else nil

	consumed     int64 // guarded by mu; offset up to which the output was read
	consumedSent int64 // guarded by mu; value when the sender was last woken

	greeted    bool // guarded by mu; the shim has sent a hello
	lacksStops bool // guarded by mu; the shim would treat a stop like any other kill
	warned     bool // guarded by mu; this handle has sent the grace signal in place of the shim
	graceOver  bool // guarded by mu; the grace time of a stop has passed

	forceKillSweep *swept // guarded by mu; result of the sweep if this handle has killed the shim

	wakeup         chan struct{} // capacity 1; wakes the goroutine that sends orders
	killRequested  chan struct{} // closed by the first Kill
	stopOverridden chan struct{} // closed by the Kill that overrides a stop
	ended          chan struct{}

	cancel context.CancelFunc
	work   sync.WaitGroup
}

func newHandle(dir string, o order, log *slog.Logger) *Handle {
	if log == nil {
		log = slog.New(slog.DiscardHandler)
	}
	return &Handle{
		dir: dir, order: o, log: log, status: Status{Phase: Starting, MaxRuntime: o.Spec.maxRuntime()},
		changed: make(chan struct{}), wakeup: make(chan struct{}, 1), killRequested: make(chan struct{}), ended: make(chan struct{}),
		stopOverridden: make(chan struct{}), cancel: func() {},
	}
}

// Dir returns the job's directory.
func (h *Handle) Dir() string { return h.dir }

// Spec returns the spec of the job with defaults. The caller must not change its slices and map.
func (h *Handle) Spec() Spec { return h.order.Spec }

// Mark returns the value of RC_JOB_MARK in the job's processes.
func (h *Handle) Mark() string { return h.order.Mark }

// Status returns the last known status.
func (h *Handle) Status() Status {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.status
}

// Tree returns the known processes of the job, with its shim as Above. A scan for survivors must
// exclude them.
func (h *Handle) Tree() proc.Target {
	cgroup, err := cgroupOf(h.dir)
	if err != nil {
		h.log.Error("failed to read the job's cgroup", "dir", h.dir, "err", err)
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	return proc.Target{Root: h.status.Job, Above: h.shim, Marks: h.order.marks(), Since: h.shim.Start, Cgroup: cgroup}
}

// Since is Tree().Since, without reading a file.
func (h *Handle) Since() uint64 {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.shim.Start
}

// Wait returns the status when it differs from since. During output it changes at most every 5 ms.
// For an ended job it returns immediately. The only error is that of ctx.
func (h *Handle) Wait(ctx context.Context, since Status) (Status, error) {
	for {
		h.mu.Lock()
		status, changed := h.status, h.changed
		h.mu.Unlock()
		if status != since || status.Phase == Ended {
			return status, nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return status, ctx.Err()
		}
	}
}

// Done is closed when the job has ended: its processes are gone or listed as survivors, its output
// is complete in the spool and the result is on disk.
func (h *Handle) Done() <-chan struct{} { return h.ended }

// Kill kills all processes of the job: SIGTERM, the grace period, SIGKILL. It returns immediately;
// the request is repeated until the shim accepts it. Only the first reason counts, at most 1 KiB;
// empty means "cancelled". A job that exits before the kill keeps its own result. If the shim does
// not respond within seconds, it is killed together with the job after the grace period; then the
// outcome is SupervisorDied without an exit code.
//
// If the cause is Graceful, the job first gets a signal and time, and another kill can override that; see
// model.Kill.Replaces. model.KillAbovePart sends SIGKILL immediately, even if an earlier kill keeps its reason.
func (h *Handle) Kill(kill model.Kill) {
	h.mu.Lock()
	defer h.mu.Unlock()
	kill.Reason = killReason(strings.ToValidUTF8(kill.Reason, "?"))
	if kill.Cause == model.KillAbovePart {
		h.urgent = kill
	}
	switch {
	case h.kill.Reason == "":
		h.kill = kill
		close(h.killRequested)
	case kill.Replaces(h.kill):
		h.kill = kill
		if !kill.Cause.Graceful() {
			close(h.stopOverridden)
		}
	}
	select {
	case h.wakeup <- struct{}{}:
	default:
	}
}

// Result returns the result of the job. ErrNotEnded while it runs; a CorruptError if the result on
// disk is unreadable.
func (h *Handle) Result() (Result, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.status.Phase != Ended {
		return Result{}, ErrNotEnded
	}
	return h.result, h.err
}

// OpenOutput returns a reader of the output from an offset. Offset 0 is always valid. The reader of
// an ended job knows the end of the output. While the job runs, the caller must call Finish on the
// reader after Done is closed.
func (h *Handle) OpenOutput(offset int64) (*spool.Reader, error) {
	dir := filepath.Join(h.dir, outputName)
	// The shim creates this directory, unless it ended early. The directory of the job must not be
	// created again: if it was deleted, the job would look like one that has not started.
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, os.ErrExist) {
		return nil, fmt.Errorf("open output: %w", err)
	}
	r, err := spool.Open(dir, offset)
	if err != nil {
		return nil, err
	}
	r.UseMemory(h.openMemory)
	if result, err := h.Result(); err == nil {
		r.Finish(int64(result.OutputLength))
	}
	return r, nil
}

// Close releases the handle and waits for its goroutines. The job keeps running; Adopt returns a
// new handle.
func (h *Handle) Close() {
	h.cancel()
	h.work.Wait()
	h.setMemory(nil)
}

// Remove deletes the job's directory with its output and result, and closes the handle. ErrNotEnded
// while the job runs.
func (h *Handle) Remove() error {
	h.mu.Lock()
	phase := h.status.Phase
	h.mu.Unlock()
	if phase != Ended {
		return ErrNotEnded
	}
	h.work.Wait()
	h.setMemory(nil)
	return RemoveDir(h.dir)
}

// RemoveDir deletes the directory of an ended job, or one for which Adopt returns ErrNoJob. The
// caller must know that no process is running. It fails and keeps the directory if the job's cgroup
// still has processes.
func RemoveDir(dir string) error {
	// The directory has the path of the cgroup, so remove the cgroup first.
	if err := removeCgroupOf(dir); err != nil {
		return fmt.Errorf("remove job: %w", err)
	}
	// Delete the spec first: after an interrupted removal the directory must not look like a job
	// whose shim has died.
	err := os.Remove(filepath.Join(dir, specName))
	if err == nil {
		err = durable.SyncDir(dir)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove job: %w", err)
	}
	if err := os.RemoveAll(dir); err != nil {
		return fmt.Errorf("remove job: %w", err)
	}
	return nil
}

// begin starts the handle's goroutines.
func (h *Handle) begin() {
	ctx, cancel := context.WithCancel(context.Background())
	h.cancel = cancel
	h.work.Go(func() {
		defer cancel()
		if h.order.Spec.OutputInMemory { // the disk has the end of a transfer, but lacks that of a spool.Recent
			defer h.setMemory(nil)
		}
		h.run(ctx)
	})
	h.work.Go(func() { h.superviseKill(ctx) })
}

// run follows the shim until the job has ended or the handle is closed.
func (h *Handle) run(ctx context.Context) {
	for pause := firstRedial; ctx.Err() == nil; pause = min(pause*2, lastRedial) {
		if conn, err := dial(h.dir); err == nil {
			err := h.follow(ctx, conn)
			if errors.Is(err, errVersion) {
				h.log.Error("failed to follow a job", "dir", h.dir, "err", err)
			}
			if err == nil {
				pause = firstRedial
			}
		}
		if ctx.Err() == nil && h.endIfDead(ctx) {
			h.reap()
			return
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
		}
	}
}

// failure returns why an ended job has no result.
func (h *Handle) failure() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.err
}

// follow receives statuses from the shim until the connection ends. It returns nil if the shim has
// sent a valid hello.
func (h *Handle) follow(ctx context.Context, conn net.Conn) error {
	defer func() { _ = conn.Close() }()
	// A stopped shim never sends a hello, and Close must not wait for it.
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	m, memory, err := receiveWithFile(conn)
	if memory != nil {
		h.setMemory(memory)
	}
	if err != nil {
		return err
	}
	if m.Type != typeHello || m.Hello == nil || m.Hello.Job != h.order.Spec.Job {
		return fmt.Errorf("message of type %d instead of a hello for job %d", m.Type, h.order.Spec.Job)
	}
	if m.Hello.Version != protocolVersion {
		return unknownVersion("shim", m.Hello.Version, protocolVersion)
	}
	h.mu.Lock()
	h.shim, h.greeted = m.Hello.Shim, true
	// The first builds with stops did not announce them, but gave each job with a grace signal a file.
	h.lacksStops = !m.Hello.Stops && h.order.Spec.Stop.File == ""
	h.mu.Unlock()
	ctx, cancel := context.WithCancel(ctx)
	var sending sync.WaitGroup
	defer sending.Wait()
	defer cancel()
	sending.Go(func() {
		h.sendOrders(ctx, conn)
		_ = conn.Close()
	})
	for {
		m, recent, err := receiveWithFile(conn)
		if recent != nil {
			h.setMemory(recent)
		}
		if err != nil {
			return nil
		}
		if m.Type != typeStatus || m.Status == nil {
			return fmt.Errorf("message of type %d instead of a status", m.Type)
		}
		if m.Status.Phase == Ended {
			return nil // the result on disk has the details
		}
		h.change(func() { h.status = m.Status.status() })
	}
}

// sendOrders sends pings, the progress of the readers, and kills and extensions until a status
// confirms them. It returns when ctx ends or the connection fails.
func (h *Handle) sendOrders(ctx context.Context, conn net.Conn) {
	ping := time.NewTicker(keepalive)
	defer ping.Stop()
	var sent int64 // on this connection
	var urgentSent bool
	for {
		h.mu.Lock()
		kill, urgent := h.kill, h.urgent
		pending := kill.Replaces(h.status.Killing) && !h.withholdsKill()
		extend, consumed := h.extension(), h.consumed
		h.mu.Unlock()
		if consumed > sent {
			sent = consumed
			if send(conn, message{Type: typeConsumed, Consumed: &consumedBody{Offset: sent}}) != nil {
				return
			}
		}
		m := message{Type: typePing}
		if pending {
			m = message{Type: typeKill, Kill: &kill}
		} else if extend != nil {
			m = message{Type: typeExtend, Extend: extend}
		}
		if send(conn, m) != nil {
			return
		}
		if urgent.Reason != "" && !urgentSent { // second, so that an earlier kill keeps its reason
			urgentSent = true
			if send(conn, message{Type: typeKill, Kill: &urgent}) != nil {
				return
			}
		}
		select {
		case <-h.wakeup:
		case <-ping.C:
		case <-ctx.Done():
			return
		}
	}
}

func (h *Handle) change(f func()) {
	h.mu.Lock()
	defer h.mu.Unlock()
	f()
	close(h.changed)
	h.changed = make(chan struct{})
}

func (h *Handle) end(result Result) {
	h.change(func() {
		h.result = result
		h.result.Warned = result.Warned || h.warned
		h.status.Phase, h.status.Output, h.status.StartedAt = Ended, int64(result.OutputLength), wallTime(result.StartedAt)
		close(h.ended)
	})
}

// fail ends the handle of a job with an unreadable record.
func (h *Handle) fail(err error) {
	h.change(func() {
		h.err = err
		h.status.Phase = Ended
		close(h.ended)
	})
}

// reap waits until the shim has exited, kills it if it does not exit, and reaps it if it is a child
// of this process.
func (h *Handle) reap() {
	h.mu.Lock()
	shim := h.shim
	h.mu.Unlock()
	deadline := time.Now().Add(shimExit)
	proc.AwaitExit(shim, deadline)
	for ; proc.Exists(shim) && time.Now().Before(deadline); time.Sleep(time.Millisecond) {
		pid, err := unix.Wait4(shim.PID, nil, unix.WNOHANG, nil)
		if pid == shim.PID {
			return
		}
		if errors.Is(err, unix.ECHILD) && !proc.Alive(shim) {
			return // a zombie, which its own parent must reap
		}
	}
	// The result is on disk, so killing the shim loses nothing. A stopped shim would never exit.
	if shim = h.livingShim(); !shim.Zero() {
		h.log.Warn("the shim of an ended job does not exit; killing it", "job", h.order.Spec.Job, "shim", shim.PID)
		_ = proc.Signal(shim, unix.SIGKILL)
		_, _ = unix.Wait4(shim.PID, nil, unix.WNOHANG, nil) // if the shim has not exited yet, it stays a zombie until this process ends
	}
}
