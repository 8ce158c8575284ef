package shim

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/model"
)

// A stop is a kill whose cause returns the job to the queue. The job gets its grace signal first, and time
// to save its work.

// Stop has the settings of the host for a stop of a job.
type Stop struct {
	// File is where the shim writes why it sends the grace signal; "": nowhere. The shim creates its
	// directory, whose parent must exist and belong to the user of the shim.
	File string `cbor:"1,keyasint,omitempty"`
	// OuterSignal is the value of model.GraceSignalEnv for the job that this one runs inside.
	OuterSignal string `cbor:"2,keyasint,omitempty"`
	// Default: the job, or the one that it runs inside, has no grace signal, and gets model.DefaultGraceSignal at a stop.
	// Its grace time ends early if no process handles the signal. With Requeue, it also gets it before its limit.
	Default bool `cbor:"300,keyasint,omitempty"`
}

// stopSignal returns the signal of a stop, and as Before the time from it to SIGTERM; zero for none. A job
// inside another has the time of that one, and its signal unless it sets the variable itself.
func (s Spec) stopSignal() model.GraceSignal {
	text, own := s.Env[model.GraceSignalEnv]
	g, _ := model.ParseGraceSignal(text) // zero after an error
	if s.Hold != 0 || s.Stop.Default {
		outer, _ := model.ParseGraceSignal(s.Stop.OuterSignal)
		if s.Stop.Default && (!own || g.Signal != 0) {
			outer = defaultGrace()
		}
		g.Before = outer.Before
		if !own {
			g.Signal = outer.Signal
		}
	}
	g.Before = min(g.Before, model.MaxStopGrace)
	return g
}

// beginStop sets the timer for the signal of a stop. A job that was warned of its time limit is already
// saving its work, and gets no second signal, unless the limit was raised since.
func (w *warning) beginStop(g model.GraceSignal, l *limit) {
	if left, _ := l.Left(time.Now()); left > w.request.Before && !w.ofOuter {
		w.sent = false
	}
	w.request = g
	if g.Signal != 0 && !w.sent {
		w.timer.Reset(0)
	}
}

// Warn sends the job the signal of a stop, because the job that it runs inside is near its time limit and will
// return to the queue. It returns immediately. The job gets the signal once, and no kill follows.
func (h *Handle) Warn() {
	h.mu.Lock()
	h.warn = true
	h.mu.Unlock()
	h.Extend(0)
}

// followOuter executes Handle.Warn.
func (w *warning) followOuter(g model.GraceSignal) {
	if g.Signal != 0 && !w.sent {
		w.request, w.ofOuter = g, true
		w.timer.Reset(0)
	}
}

// awaitsInside reports whether a process of the job waits for a command inside it. That command gets the stop from
// its own shim, and the end of the process would take its grace time.
func (s *supervisor) awaitsInside(job proc.ID) bool {
	members, _ := s.members(job)
	return slices.ContainsFunc(members, proc.RunsCommandInside)
}

// stopFile tells a job why it gets its grace signal. A nil *stopFile writes nothing.
type stopFile struct {
	dir  *os.Root
	name string
	lock *os.File // of dir: systemd-tmpfiles removes old files in /tmp, but not from a locked directory
	text string
}

// openStopFile creates the empty file of Stop.File. The result is nil if the job has none.
func openStopFile(path string) (_ *stopFile, err error) {
	if path == "" {
		return nil, nil
	}
	dir := filepath.Dir(path)
	parent, err := openOwnDir(filepath.Dir(dir))
	if err != nil {
		return nil, err
	}
	defer func() { _ = parent.Close() }()
	if err := parent.MkdirAll(filepath.Base(dir), 0o755); err != nil {
		return nil, err
	}
	f := &stopFile{name: filepath.Base(path)}
	if f.dir, err = parent.OpenRoot(filepath.Base(dir)); err != nil {
		return nil, err
	}
	if f.lock, err = f.dir.Open("."); err == nil {
		_ = unix.Flock(int(f.lock.Fd()), unix.LOCK_SH|unix.LOCK_NB)
		err = errors.Join(f.lock.Chmod(0o755), f.write("")) // whatever the umask is
	}
	if err != nil {
		f.close()
		return nil, err
	}
	return f, nil
}

// openOwnDir opens a directory in /tmp, where another user could have put a link or a directory in its place.
func openOwnDir(path string) (*os.Root, error) {
	root, err := os.OpenRoot(path)
	if err != nil {
		return nil, err
	}
	opened, errOpened := root.Stat(".")
	named, errNamed := os.Lstat(path)
	err = errors.Join(errOpened, errNamed)
	if err == nil && (!os.SameFile(opened, named) || int(opened.Sys().(*syscall.Stat_t).Uid) != os.Geteuid()) {
		err = fmt.Errorf("another user has created %s", path)
	}
	if err != nil {
		return nil, errors.Join(err, root.Close())
	}
	return root, nil
}

// write replaces the file, so that a reader never sees a part of the text.
func (f *stopFile) write(text string) error {
	next := f.name + ".tmp"
	err := f.dir.WriteFile(next, []byte(text), 0o644)
	if err == nil {
		err = f.dir.Chmod(next, 0o644)
	}
	if err == nil {
		err = f.dir.Rename(next, f.name)
	}
	f.text = text
	return err
}

func (f *stopFile) close() {
	if f != nil {
		_ = f.lock.Close()
		_ = f.dir.Close()
	}
}

// announceEnd writes into the stop file of the job which end is near.
func (s *supervisor) announceEnd(end model.EndKind) {
	if text := end.String() + "\n"; s.stopFile != nil && s.stopFile.text != text {
		if err := s.stopFile.write(text); err != nil {
			s.log.Error("failed to write why the job is stopped", "err", err)
		}
	}
}

// awaitStop waits until the grace time of a stop is over, another kill overrides it, or ctx ends. It returns
// at once if the kill is no stop and no interrupt.
func (h *Handle) awaitStop(ctx context.Context) {
	h.mu.Lock()
	cause := h.kill.Cause
	h.mu.Unlock()
	if !cause.Graceful() {
		return
	}
	if shim := h.livingShim(); !shim.Zero() {
		_ = proc.Signal(shim, unix.SIGCONT) // stuck repeats this, and reports errors
	}
	g := h.order.Spec.stopSignal()
	over, attempt := time.After(h.order.Spec.graceTime(cause)), time.After(0)
	defer h.endGraceTime()
	for {
		select {
		case <-attempt:
			if h.signalForShim(ctx, unix.Signal(g.Signal)) {
				attempt = time.After(handlerPause)
			}
			continue
		case <-over:
		case <-h.stopOverridden:
		case <-ctx.Done():
		}
		return
	}
}

// A shim of a build without stops kills its job at once. So the handle sends the grace signal, and withholds the
// kill for the grace time. A new agent begins that time again.

// withholdsKill reports whether the shim must not get the kill yet. The caller holds mu.
func (h *Handle) withholdsKill() bool {
	if !h.lacksStops || h.graceOver || !h.kill.Cause.Returns() {
		return false
	}
	g := h.order.Spec.stopSignal()
	return h.status.Phase == Running && g.Signal != 0 && g.Before > 0
}

// signalForShim sends the grace signal if the shim cannot, and reports whether to try again.
func (h *Handle) signalForShim(ctx context.Context, sig unix.Signal) (again bool) {
	tree := h.Tree()
	h.mu.Lock()
	greeted, withheld := h.greeted, h.withholdsKill()
	h.warned = withheld // before the signal, because the job may exit at once
	h.mu.Unlock()
	if !withheld {
		return !greeted
	}
	var err error
	if c := h.order.Spec.Container; c != nil {
		err = c.Signal(ctx, int(sig))
	} else {
		members, _ := proc.Find(tree)
		_, err = proc.Warn(tree.Root, members, sig)
	}
	h.mu.Lock()
	h.warned = err == nil
	h.mu.Unlock()
	if err != nil && !errors.Is(err, proc.ErrNoHandler) {
		h.log.Warn("failed to send the grace signal", "job", h.order.Spec.Job, "err", err)
	}
	return errors.Is(err, proc.ErrNoHandler)
}

func (h *Handle) endGraceTime() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.graceOver = true
	select {
	case h.wakeup <- struct{}{}:
	default:
	}
}
