package runner

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"rcd/cmd/rc/internal/cli/failure"
)

// exitDelay is how long the report of an exit waits for the last output of its task.
const exitDelay = 100 * time.Millisecond

// RunTasks is the program of a job inside. It runs the tasks that srun has for this host.
func (c *Process) RunTasks(ctx context.Context) error {
	switch {
	case len(c.Args) == 1 && c.Args[0] == guardArg:
		return c.guardStep(ctx)
	case c.Getenv("RC_HOLD_ID") == "":
		return errors.New("only srun starts this command; use srun in an rc sbatch script")
	}
	c.Name = "srun" // for messages
	stops := make(chan os.Signal, 1)
	signal.Notify(stops, syscall.SIGTERM, syscall.SIGINT, syscall.SIGQUIT) // an image can choose the signal for its stop
	defer signal.Stop(stops)
	orders := make(chan stepOrder)
	go func() { // ends with the process
		defer close(orders)
		for in := json.NewDecoder(c.Stdin); ; {
			var o stepOrder
			if in.Decode(&o) != nil {
				return
			}
			orders <- o
		}
	}()
	h := &stepHost{out: json.NewEncoder(c.Stdout), files: stepFiles{}}
	select {
	case <-stops:
		return failure.Exit(128 + syscall.SIGTERM)
	case o := <-orders:
		h.stepStart = o.Start
		if o.Start == nil || len(o.Start.Command) == 0 {
			return errors.New("srun exited before it started the tasks")
		}
	}
	h.name = variablesOf(h.Env)["SLURMD_NODENAME"]
	dir, err := newPrivateDir(nil)
	if err != nil {
		return err
	}
	defer dir.remove()
	if variablesOf(h.Env)[cancelSocketEnv] != "" {
		path := filepath.Join(dir.path, "cancel")
		if h.cancels, err = listenCancel(ctx, path); err != nil {
			return err
		}
		h.Env = append(h.Env, []byte(cancelSocketEnv+"="+path))
	}
	h.Limits.apply()
	if err := h.prepare(); err != nil {
		return err
	}
	shared := variablesOf(h.Env)
	if err := setTempDir(shared, dir, c.Getenv("TMPDIR"), systemTempDir); err != nil {
		return err
	}
	h.Env = append(h.Env, []byte("TMPDIR="+shared["TMPDIR"]))
	exits := make(chan *hostTask)
	for i, t := range h.tasks {
		h.startTask(t, h.environment(variablesOf(c.Environ), dir.bin(), i), exits)
	}
	if len(stops) > 0 { // the host sends no SIGTERM to processes that start after that of their parent
		h.signal(syscall.SIGTERM, true)
	}
	code := h.supervise(orders, stops, exits)
	if err := h.files.close(); err != nil {
		h.report(stepReport{Problem: fmt.Sprintf("%v; the file is incomplete, but rc logs has all output", err)})
	}
	return failure.Exit(code)
}

// stepHost runs the tasks of one host.
type stepHost struct {
	*stepStart
	name    string
	tasks   []*hostTask
	files   stepFiles
	cancels <-chan net.Conn // nil outside of a script
	copying sync.WaitGroup  // of the output

	mu  sync.Mutex // guards out
	out *json.Encoder
}

// hostTask is the process of a task, which leads a process group.
type hostTask struct {
	stepTask
	files   [2]*os.File // nil: none
	outputs []*os.File  // the ends of its pipes to read
	input   io.WriteCloser
	process *os.Process // nil if it has not started
	exit    taskExit
}

// report sends a message to srun, unless that has ended.
func (h *stepHost) report(r stepReport) {
	h.mu.Lock()
	defer h.mu.Unlock()
	_ = h.out.Encode(r)
}

// prepare enters the directory, and opens the output files.
func (h *stepHost) prepare() (err error) {
	switch err := os.Chdir(string(h.Dir)); {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("directory %s does not exist; send your files with sbatch --sync DIR, or choose a directory that exists on all hosts with --chdir", h.Dir)
	case err != nil:
		return fmt.Errorf("%w; choose another directory with --chdir", err)
	}
	for _, task := range h.Tasks {
		t := &hostTask{stepTask: task}
		for stream, path := range task.Files {
			if len(path) == 0 {
				continue
			}
			if t.files[stream], err = h.files.open(string(path), h.Append); err != nil {
				return fmt.Errorf("%w; choose another file with --output or --error", err)
			}
		}
		h.tasks = append(h.tasks, t)
	}
	return nil
}

// startTask starts a task, and sends it to exits when it has ended. As in Slurm, the exit code of a task that cannot
// start is the number of the error.
func (h *stepHost) startTask(t *hostTask, env variables, exits chan<- *hostTask) {
	cmd := &exec.Cmd{Args: h.words(), Env: env.pairs(), SysProcAttr: &syscall.SysProcAttr{Setpgid: true}}
	cmd.Path = findProgram(cmd.Args[0], env["PATH"])
	copied, err := h.start(t, cmd)
	go func() {
		if err == nil {
			_ = cmd.Wait()
			if status := cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signaled() {
				t.exit.Signal = status.Signal()
			} else {
				t.exit.Code = status.ExitStatus()
			}
		} else {
			number, _ := errors.AsType[syscall.Errno](err)
			t.exit.Code = max(int(number), 1)
			problem := fmt.Sprintf("%s: task %d: %s", h.name, t.ID, explainStart(err, cmd))
			if file := t.files[1]; file != nil {
				_, _ = fmt.Fprintln(file, "srun: error:", problem) // srun prints it, too
			}
			h.report(stepReport{Problem: problem})
		}
		select {
		case <-copied:
		case <-time.After(exitDelay): // a child has the pipe, or srun reads slowly
		}
		exits <- t
	}()
}

// start connects and starts a process. copied is closed at the end of its output.
func (h *stepHost) start(t *hostTask, cmd *exec.Cmd) (copied chan struct{}, err error) {
	var copying sync.WaitGroup
	var ofTask []*os.File
	copied = make(chan struct{})
	defer func() {
		for _, file := range ofTask {
			_ = file.Close()
		}
		h.copying.Go(func() { copying.Wait(); close(copied) })
	}()
	for stream, to := range []*io.Writer{&cmd.Stdout, &cmd.Stderr} {
		if stream == 1 && t.files[0] != nil && t.files[0] == t.files[1] { // one pipe keeps the order of their lines
			cmd.Stderr = cmd.Stdout
			break
		}
		read, write, err := os.Pipe()
		if err != nil {
			return copied, err
		}
		*to, ofTask, t.outputs = write, append(ofTask, write), append(t.outputs, read)
		copying.Go(func() { h.copyOutput(t, stream, read) })
	}
	if t.Stdin {
		t.input, err = cmd.StdinPipe()
	} else if len(t.StdinFile) > 0 {
		var file *os.File
		file, err = os.Open(string(t.StdinFile))
		cmd.Stdin, ofTask = file, append(ofTask, file)
	}
	if err == nil {
		err = cmd.Start()
		t.process = cmd.Process
	}
	return copied, err
}

// findProgram returns the file of a command. As in Slurm, it is in PATH, or else in the current directory.
func findProgram(name, path string) string {
	if strings.Contains(name, "/") {
		return name
	}
	for _, dir := range filepath.SplitList(path) {
		file := cmp.Or(dir, ".") + "/" + name
		if info, err := os.Stat(file); err == nil && !info.IsDir() && unix.Access(file, unix.X_OK) == nil {
			return file
		}
	}
	return "./" + name
}

// explainStart returns why a task has not started, and the next step.
func explainStart(err error, cmd *exec.Cmd) string {
	if failed, ok := errors.AsType[*fs.PathError](err); !ok || failed.Op != "fork/exec" {
		return err.Error()
	}
	_, missing := os.Stat(cmd.Path)
	cause := fmt.Sprintf("cannot run %q: %v", cmd.Args[0], errors.Unwrap(err))
	switch {
	case missing != nil:
		return cause + "; check its name and PATH"
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOEXEC):
		return cause + "; a script must begin with #! and an interpreter that this host has"
	case errors.Is(err, fs.ErrPermission):
		return cause + "; make it executable with chmod +x, or name its interpreter"
	}
	return cause
}

// copyOutput passes one stream of a task to its file and to srun.
func (h *stepHost) copyOutput(t *hostTask, stream int, pipe *os.File) {
	lines := lineBuffer{label: t.Label, unbuffered: h.Unbuffered}
	file, failed := t.files[stream], false
	pass := func(output []byte) {
		if len(output) == 0 {
			return
		}
		if file != nil {
			if _, err := file.Write(output); err != nil && !failed {
				failed = true
				h.report(stepReport{Problem: fmt.Sprintf("%s: %v; the file is incomplete, but rc logs has all output", h.name, err)})
			}
		}
		h.report(stepReport{Task: t.ID, Stream: stream, Output: output})
	}
	var to io.Writer = writerFunc(func(output []byte) { pass(lines.add(output)) })
	if t.Masked[stream] {
		to = &maskedWriter{to: to}
	}
	copyPipe(to, pipe)
	pass(lines.flush())
}

// writerFunc is a writer that never fails.
type writerFunc func(p []byte)

func (f writerFunc) Write(p []byte) (int, error) { f(p); return len(p), nil }

// supervise follows the orders of srun until the tasks have exited and their output has ended. It returns the
// highest exit code.
func (h *stepHost) supervise(orders <-chan stepOrder, stops <-chan os.Signal, exits <-chan *hostTask) (code int) {
	inputs, copied := make(chan stepOrder, 1), make(chan struct{})
	var work sync.WaitGroup
	work.Go(func() { h.feed(inputs) })
	work.Go(func() { h.copying.Wait(); close(copied) })
	defer work.Wait()
	defer close(inputs)
	var ended <-chan struct{}
	var linger <-chan time.Time
	terminated := false
	reading := slices.ContainsFunc(h.Tasks, func(t stepTask) bool { return t.Stdin })
	for running := len(h.tasks); ; {
		select {
		case o, open := <-orders:
			switch {
			case !open && reading: // they would take the start of their input for all of it
				orders = nil
				h.signal(syscall.SIGKILL, true)
			case !open: // the job outlasts a failure of the network, and if srun has ended, its guard stops the tasks
				orders = nil
				h.report(stepReport{Problem: h.name + ": srun was disconnected for too long; the tasks continue, but it cannot forward signals to them"})
			case o.Signal != 0:
				h.signal(o.Signal, o.Signal == syscall.SIGKILL)
			default:
				reading = reading && !o.InputEnd
				inputs <- o
			}
		case <-stops:
			if h.Container && !terminated { // on a host, each process gets its own
				h.signal(syscall.SIGTERM, true)
			}
			terminated = true
		case request := <-h.cancels:
			h.report(stepReport{Cancel: true})
			_ = request.Close()
		case t := <-exits:
			h.report(stepReport{Task: t.ID, Exit: &t.exit})
			code = max(code, t.exit.status())
			if running--; running == 0 {
				ended, linger = copied, time.After(lingerTime)
			}
		case <-linger:
			for _, t := range h.tasks {
				for _, pipe := range t.outputs {
					if !terminated { // otherwise children may still save their work, until the host kills them
						_ = pipe.SetReadDeadline(time.Now()) // it may be closed
					}
				}
			}
		case <-ended:
			return code
		}
	}
}

// signal sends a signal to each task, or to its process group. These may have exited.
func (h *stepHost) signal(sig syscall.Signal, group bool) {
	for _, t := range h.tasks {
		switch {
		case t.process == nil:
		case group:
			_ = syscall.Kill(-t.process.Pid, sig)
		default:
			_ = t.process.Signal(sig)
		}
	}
}

// feed writes the input of srun to the tasks. A write fails if its task has closed its stdin, or exited.
func (h *stepHost) feed(inputs <-chan stepOrder) {
	for o := range inputs {
		var writing sync.WaitGroup
		for _, t := range h.tasks {
			if t.input != nil {
				writing.Go(func() {
					if _, err := t.input.Write(o.Input); err != nil || o.InputEnd {
						_ = t.input.Close()
					}
				})
			}
		}
		writing.Wait()
		h.report(stepReport{InputTaken: true})
	}
}
