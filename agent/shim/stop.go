package shim

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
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
}

// stopSignal returns the signal of a stop, and as Before the time from it to SIGTERM; zero for none. A job
// inside another has the time of that one, and its signal unless it sets the variable itself.
func (s Spec) stopSignal() model.GraceSignal {
	text, own := s.Env[model.GraceSignalEnv]
	g, _ := model.ParseGraceSignal(text) // zero after an error
	if s.Hold != 0 {
		outer, _ := model.ParseGraceSignal(s.Stop.OuterSignal)
		if g.Before = outer.Before; !own {
			g.Signal = outer.Signal
		}
	}
	g.Before = min(g.Before, model.MaxStopGrace)
	return g
}

// beginStop sets the timer for the signal of a stop. A job that was warned of its time limit is already
// saving its work, and gets no second signal, unless the limit was raised since.
func (w *warning) beginStop(g model.GraceSignal, l *limit) {
	if left, _ := l.Left(time.Now()); left > w.request.Before {
		w.sent = false
	}
	if w.request = g; g.Signal != 0 && !w.sent {
		w.timer.Reset(0)
	}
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
// at once if the kill is no stop.
func (h *Handle) awaitStop(ctx context.Context) {
	h.mu.Lock()
	stop := h.kill.Cause.Returns()
	h.mu.Unlock()
	if !stop {
		return
	}
	if shim := h.livingShim(); !shim.Zero() {
		_ = proc.Signal(shim, unix.SIGCONT) // stuck repeats this, and reports errors
	}
	select {
	case <-time.After(h.order.Spec.stopSignal().Before):
	case <-h.stopOverridden:
	case <-ctx.Done():
	}
}
