package shim

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/internal/codec"
)

// Errors of Start and Adopt, besides ErrSpec, ErrForbiddenEnv and ErrCorrupt.
var (
	// ErrOtherJob means that the directory belongs to a job with another spec.
	ErrOtherJob = errors.New("the directory holds another job")
	// ErrNotBegun means that there is a spec but no shim, because the agent stopped in between.
	// Start will start the job.
	ErrNotBegun = errors.New("the job has not started")
	// ErrNoJob means that the directory has no spec. It was left by an interrupted Start or Remove
	// and can be deleted.
	ErrNoJob = errors.New("the directory holds no job")
)

// startTimeout is how long Start waits for the report of the shim. A busy host takes a second to
// run a program. Afterwards Start returns with the phase Starting, and the start continues.
const startTimeout = 10 * time.Second

// Config describes the job to start.
type Config struct {
	Dir  string // the job's own directory; made if it is missing
	Exec string // the rcd executable, run as `Exec shim`
	Spec Spec
	Log  *slog.Logger
	// Mark is a new text from crypto/rand.Text, which the job's processes carry as RC_JOB_MARK; ""
	// generates one. It must stay secret, because each process with the mark belongs to the job.
	Mark string
	// Cancel is closed when the job is to be killed. Start then returns as soon as Kill has an
	// effect. May be nil.
	Cancel <-chan struct{}

	// Standby, unless nil, provides a started shim.
	Standby *Standby

	// Step, unless nil, is called after each step of Start, on the same goroutine.
	Step func(Step)

	shimEnv []string // for tests: added to the shim's environment
}

// Step is a step of Start.
type Step int

// The steps, in order.
const (
	SpecWritten Step = iota + 1 // the spec is on disk
	Forked                      // a shim is running
	Reported                    // the shim has reported, or did not report in time
)

func (c *Config) step(s Step) {
	if c.Step != nil {
		c.Step(s)
	}
}

// Start writes the spec, starts a shim and returns when the job runs or has failed to start. In the
// latter case the handle has ended with the outcome StartFailed. If Start was called before with
// the same spec, it does not start the job again but returns a handle like Adopt. After an error
// nothing was started; after an operating error the spec may be on disk, for a later Start or
// Adopt. Safe for concurrent use, also with the same directory.
func Start(cfg Config) (*Handle, error) {
	spec := cfg.Spec.withDefaults()
	if err := spec.check(); err != nil {
		return nil, err
	}
	_, err := os.Stat(filepath.Join(cfg.Dir, specName))
	repeated := !errors.Is(err, os.ErrNotExist)
	o, err := place(cfg.Dir, spec, cmp.Or(cfg.Mark, rand.Text()))
	if err != nil {
		return nil, err
	}
	cfg.step(SpecWritten)
	if repeated { // else spawn finds a job that a concurrent call has started
		if h, err := Adopt(cfg.Dir, cfg.Log); !errors.Is(err, ErrNotBegun) {
			return h, err
		}
	}
	status, id, err := spawn(cfg)
	if err != nil {
		// Another shim may have started the job, or this one has died. If the job has not started,
		// return the first error.
		h, adoptErr := Adopt(cfg.Dir, cfg.Log)
		if errors.Is(adoptErr, ErrNotBegun) {
			return nil, err
		}
		return h, adoptErr
	}
	h := newHandle(cfg.Dir, o, cfg.Log)
	h.shim = id
	if status.Phase == Ended && h.endIfDead(context.Background()) {
		h.reap()
		return h, h.failure()
	}
	if status.Phase != Starting {
		h.status = status
	}
	if spec.OutputInMemory {
		h.status.Output = 0 // readers get it only with the hello, so the next status must wake them
	}
	h.begin()
	return h, nil
}

// Prepare creates the files of a new job that do not depend on its spec, so that Start has less to
// do. The directory must exist, and still holds no job afterwards. Start repeats what has failed.
func Prepare(dir string) {
	if reserveSpace(dir) != nil {
		return
	}
	for _, name := range []string{lockName, logName} {
		_ = unix.Mknod(filepath.Join(dir, name), unix.S_IFREG|0o600, 0)
	}
}

// Load returns the spec in a job's directory. ErrNoJob, or a CorruptError.
func Load(dir string) (Spec, error) {
	o, err := readOrder(dir)
	return o.Spec, err
}

// MarkIn returns the mark of the job in a directory. The errors are those of Load.
func MarkIn(dir string) (string, error) {
	o, err := readOrder(dir)
	return o.Mark, err
}

func readOrder(dir string) (order, error) {
	var o order
	err := readRecord(dir, specName, kindSpec, &o)
	if errors.Is(err, os.ErrNotExist) {
		return order{}, fmt.Errorf("%s: %w", dir, ErrNoJob)
	}
	readExtras(dir, &o.Spec)
	_ = readSecrets(dir, &o.Spec) // they are deleted after the end of the job
	return o, err
}

// place writes the spec, or checks that the existing one is the same.
func place(dir string, spec Spec, mark string) (order, error) {
	boot, err := proc.BootID()
	if err != nil {
		return order{}, err
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return order{}, fmt.Errorf("start job: %w", err)
	}
	o := order{Spec: spec, Mark: mark, Boot: boot}
	if _, err := os.Stat(filepath.Join(dir, specName)); errors.Is(err, os.ErrNotExist) {
		if err := reserveSpace(dir); err != nil {
			return order{}, err
		}
		if err := writeExtras(dir, spec); err != nil {
			return order{}, err
		}
		if err := writeSecrets(dir, spec); err != nil {
			return order{}, err
		}
	}
	// It is not synced: after a power cut the job cannot continue anyway.
	if err = writeRecord(dir, specName, kindSpec, o.withoutSecrets(), once); err == nil {
		return o, nil
	}
	if !errors.Is(err, os.ErrExist) {
		return order{}, err
	}
	there, err := readOrder(dir)
	if err != nil {
		return order{}, err
	}
	if !sameSpec(there.Spec, spec) {
		return order{}, fmt.Errorf("%s: %w", dir, ErrOtherJob)
	}
	return there, nil
}

// sameSpec compares the encoded specs, so that nil and empty lists are equal.
func sameSpec(a, b Spec) bool {
	x, errX := codec.Marshal(a)
	y, errY := codec.Marshal(b)
	return errX == nil && errY == nil && bytes.Equal(x, y)
}

// spawn starts a shim for the job and waits for its report. errTaken if the job has started.
func spawn(cfg Config) (Status, proc.ID, error) {
	lock, err := claim(cfg.Dir)
	if err != nil {
		return Status{}, proc.ID{}, err
	}
	defer func() { _ = lock.Close() }() // the shim keeps its own descriptor
	if err := proc.Respond(cfg.Exec, launchTimeout, nil, func() error { return proc.Readable(cfg.Exec) }); errors.Is(err, proc.ErrNoResponse) {
		return Status{}, proc.ID{}, fmt.Errorf("start shim: %w", err)
	}
	logFile, err := os.OpenFile(filepath.Join(cfg.Dir, logName), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return Status{}, proc.ID{}, fmt.Errorf("start shim: %w", err)
	}
	defer func() { _ = logFile.Close() }()
	p := cfg.Standby.take()
	defer cfg.Standby.refill()
	if p == nil || p.order(cfg.Dir, lock, logFile) != nil {
		if p, err = startProcess(cfg.Exec, cfg.shimEnv); err == nil {
			if err = p.order(cfg.Dir, lock, logFile); err != nil {
				err = noReport(cfg.Dir, err)
			}
		}
	}
	if err != nil {
		return Status{}, proc.ID{}, fmt.Errorf("start shim: %w", err)
	}
	defer func() { _ = p.conn.Close() }()
	id, _ := proc.Identify(p.Pid) // exists, because it was not reaped yet
	cfg.step(Forked)
	status, err := awaitReport(p.conn, cfg.Dir, cfg.Cancel)
	cfg.step(Reported)
	if err != nil {
		dismiss(p.Process, id, cfg.Dir)
		return Status{}, proc.ID{}, err
	}
	_ = p.Release() // the handle reaps it
	return status, id, nil
}

func noReport(dir string, err error) error {
	return fmt.Errorf("it ended without a report, see %s: %w", filepath.Join(dir, logName), err)
}

// awaitReport returns the result of the start. Without a report in time, or before cancel is
// closed, the phase is Starting.
func awaitReport(pipe *os.File, dir string, cancel <-chan struct{}) (Status, error) {
	if err := pipe.SetReadDeadline(time.Now().Add(startTimeout)); err != nil {
		return Status{}, fmt.Errorf("start shim: %w", err)
	}
	done := make(chan struct{})
	defer close(done)
	go func() {
		select {
		case <-cancel:
			_ = pipe.SetReadDeadline(time.Now())
		case <-done:
		}
	}()
	var m message
	err := codec.ReadMessage(pipe, &m, messageLimit)
	switch {
	case errors.Is(err, os.ErrDeadlineExceeded):
		return Status{Phase: Starting}, nil
	case err != nil:
		return Status{}, fmt.Errorf("start shim: %w", noReport(dir, err))
	case m.Type == typeHello && m.Status != nil:
		return m.Status.status(), nil
	case m.Problem != nil:
		return Status{}, &problem{text: m.Problem.Text, origin: m.Problem.Origin}
	}
	return Status{}, fmt.Errorf("start shim: message of type %d", m.Type)
}

// dismiss reaps a shim that has failed or closed the pipe. If it keeps running, it has sent a
// message that this agent does not know, because the executable was replaced. If the job has
// started, the shim is left running for Adopt; otherwise it is killed, so that the job does not
// start later.
func dismiss(process *os.Process, id proc.ID, dir string) {
	for deadline := time.Now().Add(shimExit); proc.Alive(id) && time.Now().Before(deadline); time.Sleep(5 * time.Millisecond) {
	}
	if proc.Alive(id) {
		if begun, err := hasBegun(dir); begun || err != nil {
			_ = process.Release()
			return
		}
		_ = proc.Signal(id, unix.SIGKILL)
	}
	_, _ = process.Wait()
}
