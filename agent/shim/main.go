package shim

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/agent/samepath"
	"rcd/agent/setupenv"
	"rcd/agent/spool"
	"rcd/internal/codec"
	"rcd/model"
)

const (
	// oomScore prevents the OOM killer from choosing a shim when a job has used up the memory.
	oomScore = -999
	// lockTimeout covers the time for which an agent holds the lock while it checks a shim that
	// does not respond.
	lockTimeout = 2 * time.Second
)

// Main is `rcd shim`. It waits for an order of the agent that started it, runs the job and returns
// the exit status of the process: 0 if the job has a result or there was no order.
func Main() int {
	if len(os.Args) > 2 && os.Args[2] == setupenv.Verb {
		return setupenv.Main(os.Args[3:])
	}
	if len(os.Args) > 2 && os.Args[2] == samepath.Verb {
		return samepath.Main()
	}
	if len(os.Args) > 4 && os.Args[2] == umaskVerb {
		return execWithUmask(model.Umask(os.Args[3]), os.Args[4:])
	}
	// See launchJob, which would otherwise need a collection. The first one costs a fifth of this process's memory.
	debug.SetGCPercent(-1)
	unix.CloseOnExec(agentFD)
	closeInherited()
	// Do the slow work that needs no order first.
	catchSignals()
	prepareCodec()
	raiseOpenFiles()
	conn := os.NewFile(agentFD, "agent")
	dir, lock, err := awaitOrder(conn)
	if err != nil {
		fmt.Fprintln(os.Stderr, "rcd shim must be started by rcd agent:", err)
		return 2
	}
	if dir == "" {
		return 0
	}
	defer func() { _ = lock.Close() }()
	report := &reporter{pipe: conn}
	log := slog.New(slog.NewTextHandler(os.Stderr, nil))
	if err := runShim(dir, report, log); err != nil {
		log.Error("shim failed", "err", err)
		report.problem(err)
		return 1
	}
	return 0
}

// gcPercent is Go's default for debug.SetGCPercent.
const gcPercent = 100

// openFiles is the least soft limit of open files for a job. Data loaders and NCCL need more than the usual 1,024.
const openFiles = 65536

// raiseOpenFiles sets the limit that the job inherits: openFiles, as far as the hard limit allows, or the soft limit
// with which the agent was started if that is higher.
func raiseOpenFiles() {
	// Go has raised the soft limit of this process, and has no function that returns the first one. Exec restores
	// it, also if it fails.
	_ = syscall.Exec("", nil, nil)
	var limit syscall.Rlimit
	if syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit) == nil {
		limit.Cur = max(limit.Cur, min(openFiles, limit.Max))
		_ = syscall.Setrlimit(syscall.RLIMIT_NOFILE, &limit) // the value is allowed
	}
}

// prepareCodec makes the codec analyze the types that a start needs, which it does at their first
// use.
func prepareCodec() {
	empty := codec.MustMarshal(struct{}{})
	for _, v := range []any{new(order), new(extras), new(Limits)} {
		_ = codec.Unmarshal(empty, v)
	}
	_, _ = codec.MustMarshal(processRecord{}), codec.MustMarshal(message{})
}

// reporter sends one message about the start to the agent that started the shim.
type reporter struct{ pipe io.WriteCloser }

func (r *reporter) send(m message) {
	if r.pipe == nil {
		return
	}
	_ = codec.WriteMessage(r.pipe, m, messageLimit) // if the agent has died, the next one reads the directory
	_ = r.pipe.Close()
	r.pipe = nil
}

func (r *reporter) problem(err error) {
	r.send(message{Type: typeFailed, Problem: &problemBody{Text: clip(strings.ToValidUTF8(advised(err), "?")), Origin: OriginOf(err)}})
}

// runShim returns nil when the job's result is on disk. After an error the job has not started. The
// caller has the lock.
func runShim(dir string, report *reporter, log *slog.Logger) error {
	s, err := prepare(dir, log)
	if err != nil {
		return err
	}
	defer func() { _, _ = s.listener.Close(), s.dirFile.Close() }()
	if err := s.recordStart(); err != nil {
		return err
	}
	// From here on the job has started and always gets a result.
	s.run(report)
	return nil
}

// claim returns the lock of a job that has not started. errTaken if it has started or if the lock
// stays held.
func claim(dir string) (*os.File, error) {
	for deadline := time.Now().Add(lockTimeout); ; time.Sleep(5 * time.Millisecond) {
		if begun, err := hasBegun(dir); begun || err != nil {
			return nil, errors.Join(err, errTaken)
		}
		lock, err := takeLock(dir)
		if errors.Is(err, errTaken) && time.Now().Before(deadline) {
			continue
		}
		if err != nil {
			return nil, err
		}
		// Check again: the job may have started or ended before the lock was acquired.
		if begun, err := hasBegun(dir); begun || err != nil {
			_ = lock.Close()
			return nil, errors.Join(err, errTaken)
		}
		return lock, nil
	}
}

// hasBegun reports whether a job has a record of its start or a result.
func hasBegun(dir string) (bool, error) {
	for _, name := range []string{resultName, processName} {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			return true, nil
		} else if !errors.Is(err, os.ErrNotExist) {
			return false, fmt.Errorf("check job: %w", err)
		}
	}
	return false, nil
}

// prepare does everything that can fail before the job starts.
func prepare(dir string, log *slog.Logger) (*supervisor, error) {
	o, err := readStrictOrder(dir)
	if err != nil {
		return nil, err
	}
	readExtras(dir, &o.Spec)
	if err := readSecrets(dir, &o.Spec); err != nil {
		return nil, err
	}
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return nil, fmt.Errorf("become subreaper: %w", err)
	}
	self, err := proc.Self()
	if err != nil {
		return nil, err
	}
	dirFile, err := os.Open(dir)
	if err != nil {
		return nil, fmt.Errorf("open job: %w", err)
	}
	listener, err := listen(dir)
	if err != nil {
		_ = dirFile.Close()
		return nil, err
	}
	attached, err := newAttachment(o.Spec, log)
	if err != nil {
		_, _ = dirFile.Close(), listener.Close()
		return nil, err
	}
	board := newBoard()
	board.status.MaxRuntime = o.Spec.maxRuntime()
	return &supervisor{
		dir: dir, order: o, self: self, log: log, listener: listener, dirFile: dirFile, board: board, attached: attached,
		memory:  transferMemory(o.Spec, log),
		kills:   make(chan model.Kill),
		limits:  make(chan extendBody),
		limit:   limit{Limit: Limit{Max: o.Spec.maxRuntime()}},
		process: processRecord{Boot: o.Boot, Shim: self},
	}, nil
}

// catchSignals prevents signals from ending the shim. It catches them instead of ignoring them,
// because a job would inherit ignored signals. They stay caught until the process exits.
func catchSignals() {
	caught := make(chan os.Signal, 1)
	signal.Notify(caught, unix.SIGHUP, unix.SIGINT, unix.SIGQUIT, unix.SIGTERM, unix.SIGUSR1, unix.SIGUSR2, unix.SIGALRM, unix.SIGPIPE,
		unix.SIGTSTP, unix.SIGTTIN, unix.SIGTTOU)
}

// closeInherited closes file descriptors that the agent inherited by accident. Otherwise the shim
// and its job could keep a pipe open for weeks, while the script that started the agent waits for
// its end. Descriptors that this process has opened are marked close-on-exec.
func closeInherited() {
	entries, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return
	}
	for _, e := range entries {
		fd, err := strconv.Atoi(e.Name())
		if err != nil || fd <= 2 {
			continue
		}
		if flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0); err == nil && flags&unix.FD_CLOEXEC == 0 {
			_ = unix.Close(fd)
		}
	}
}

// output opens the spool.
func (s *supervisor) output() (*spool.Writer, error) {
	w, err := spool.Create(filepath.Join(s.dir, outputName), s.order.Spec.OutputBound)
	if err == nil {
		err = w.Skip(int64(s.order.Spec.OutputStart), "output of an earlier attempt, lost with its host")
	}
	return w, err
}
