package runner

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
)

const (
	// inputPart is the most input that is on its way to the tasks, in bytes.
	inputPart = 256 << 10
	// killWait is how long a request to stop the tasks may take, before srun sends them SIGTERM itself.
	killWait = 5 * time.Second
	// endWait limits the wait for the result of a job inside whose output has ended.
	endWait = 10 * time.Second
)

// remoteHost is the job inside that runs the tasks of one host.
type remoteHost struct {
	name, job string
	pipe      *client.Pipe
	running   []int // the tasks whose exit is not known

	orders chan stepOrder
	taken  chan struct{} // the last input
	ended  chan struct{} // closed at the end of its reports
}

// hostEvent is the exit of a task, or with a nil Exit the end of the reports of its host.
type hostEvent struct {
	stepReport
	host *remoteHost
	err  error
}

// stepProgress is the state of a step whose tasks run.
type stepProgress struct {
	*stepRun
	work     sync.WaitGroup
	code     int // the highest so far
	stopping bool
	waitEnd  <-chan time.Time // of --wait

	writing    sync.Mutex // guards fileFailed, and writes of output
	fileFailed bool
}

// follow starts the tasks, and passes on input, output and signals until all have ended.
func (r *stepRun) follow(ctx context.Context, starts []*stepStart, signals <-chan os.Signal) error {
	p := &stepProgress{stepRun: r}
	defer p.work.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	events := make(chan hostEvent)
	for i, h := range r.hosts {
		h.orders, h.taken, h.ended = make(chan stepOrder, 64), make(chan struct{}, 1), make(chan struct{})
		h.orders <- stepOrder{Start: starts[i]}
		p.work.Go(h.sendOrders)
		p.work.Go(func() { p.readReports(ctx, h, events) })
	}
	go p.sendInput() // a read of stdin cannot be interrupted
	var limit <-chan time.Time
	if r.Limit > 0 {
		limit = time.After(r.Limit)
	}
	for hosts := len(r.hosts); hosts > 0; {
		select {
		case e := <-events:
			if e.Exit != nil {
				p.noteExit(ctx, e)
			} else {
				hosts--
				p.noteEnd(ctx, e)
			}
		case sig := <-signals:
			if sig == syscall.SIGINT || sig == syscall.SIGUSR1 || sig == syscall.SIGUSR2 {
				p.signal(sig.(syscall.Signal))
			} else {
				p.stop(ctx, "")
			}
		case sig := <-r.link.signals():
			p.signal(sig)
		case <-limit:
			p.stop(ctx, "the step has reached its --time")
		case <-p.waitEnd:
			r.Logf("killing the other tasks, because the first task exited %s ago (--wait)", r.Wait)
			p.signal(syscall.SIGKILL)
		}
	}
	return failure.Exit(p.code)
}

func (h *remoteHost) send(o stepOrder) {
	select {
	case h.orders <- o:
	case <-h.ended:
	}
}

func (h *remoteHost) sendOrders() {
	for out := json.NewEncoder(h.pipe); ; {
		select {
		case o := <-h.orders:
			_ = out.Encode(o) // readReports gets the cause
		case <-h.ended:
			return
		}
	}
}

func (p *stepProgress) readReports(ctx context.Context, h *remoteHost, events chan<- hostEvent) {
	for in := json.NewDecoder(h.pipe); ; {
		e := hostEvent{host: h}
		switch e.err = in.Decode(&e.stepReport); {
		case e.err != nil:
			close(h.ended)
			_ = h.pipe.Close()
			events <- hostEvent{host: h, err: e.err}
			return
		case e.Exit != nil:
			events <- e
		case e.InputTaken:
			h.taken <- struct{}{}
		case e.Cancel:
			if err := p.RequestCancel(ctx); err != nil {
				p.Logf("error: scancel from a task failed: %v", err)
			}
		case e.Problem != "":
			p.Logf("error: %s", e.Problem)
		default:
			p.write(e.Task, min(max(e.Stream, 0), 1), e.Output)
		}
	}
}

// write passes on the output of a task. What is stored in a file also goes to rc logs.
func (p *stepProgress) write(task, stream int, output []byte) {
	p.writing.Lock()
	defer p.writing.Unlock()
	out := p.out[stream]
	if !out.connects(task) {
		return
	}
	if out.file != nil {
		if _, err := out.file.Write(output); err != nil && !p.fileFailed {
			p.fileFailed = true
			p.Logf("error: %v; the file is incomplete, but rc logs has all output", err)
		}
	}
	if out.own {
		return
	}
	if out.kind != toSrun && p.link != nil {
		p.link.log(stream == 1, output)
		return
	}
	for to := [2]io.Writer{p.Stdout, p.Stderr}[stream]; len(output) > 0; {
		part := firstLines(output)
		if _, err := to.Write(part); err != nil && !p.fileFailed { // a closed pipe ends srun with SIGPIPE
			p.fileFailed = true
			p.Logf("error: %v; the output is incomplete", err)
		}
		output = output[len(part):]
	}
}

// sendInput sends stdin to all hosts, as fast as the slowest task reads it.
func (p *stepProgress) sendInput() {
	if p.in.kind == toNothing || p.in.kind == toHostFiles {
		return
	}
	for buffer := make([]byte, inputPart); ; {
		n, err := p.source.Read(buffer)
		o := stepOrder{Input: slices.Clone(buffer[:n]), InputEnd: err != nil}
		for _, h := range p.hosts {
			h.send(o)
		}
		listening := false
		for _, h := range p.hosts {
			select {
			case <-h.taken:
				listening = true
			case <-h.ended:
			}
		}
		if o.InputEnd || !listening {
			return
		}
	}
}

func (p *stepProgress) signal(sig syscall.Signal) {
	for _, h := range p.hosts {
		h.send(stepOrder{Signal: sig})
	}
}

// stop kills the jobs inside, so that each process gets SIGTERM, and after the grace time of its host SIGKILL.
// If srun forwarded SIGTERM instead, tasks would get it twice when the whole job is stopped.
func (p *stepProgress) stop(ctx context.Context, cause string) {
	if p.stopping {
		return
	}
	p.stopping = true
	if cause != "" && slices.ContainsFunc(p.hosts, func(h *remoteHost) bool { return len(h.running) > 0 }) {
		p.Logf("stopping the tasks, because %s", cause)
	}
	for _, h := range p.hosts {
		if len(h.running) == 0 {
			continue
		}
		p.work.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, killWait)
			defer cancel()
			if err := p.api.Kill(ctx, h.job, ""); err != nil {
				h.send(stepOrder{Signal: syscall.SIGTERM})
			}
		})
	}
}

func (p *stepProgress) noteExit(ctx context.Context, e hostEvent) {
	e.host.running = slices.DeleteFunc(e.host.running, func(task int) bool { return task == e.Task })
	p.code = max(p.code, e.Exit.status())
	if p.Wait > 0 && p.waitEnd == nil {
		p.waitEnd = time.After(p.Wait)
	}
	if e.Exit.status() == 0 {
		return
	}
	text := fmt.Sprint("Exited with exit code ", e.Exit.Code)
	if e.Exit.Signal != 0 {
		text = e.Exit.Signal.String()
		text = strings.ToUpper(text[:1]) + text[1:]
	}
	p.Logf("error: %s: task %d: %s", e.host.name, e.Task, text)
	if p.KillOnBadExit {
		p.stop(ctx, "a task failed (--kill-on-bad-exit)")
	}
}

// noteEnd stops the step if a host has ended before its tasks.
func (p *stepProgress) noteEnd(ctx context.Context, e hostEvent) {
	h := e.host
	if len(h.running) == 0 {
		return
	}
	h.running = nil
	code, cause := 1, strings.TrimPrefix(strings.TrimSpace(h.pipe.Stderr()), "srun: error: ")
	if !errors.Is(e.err, io.EOF) && !errors.Is(e.err, io.ErrUnexpectedEOF) {
		cause = "lost the connection to the tasks: " + failure.Text(e.err)
		ctx, cancel := context.WithTimeout(ctx, killWait)
		defer cancel()
		_ = p.api.Kill(ctx, h.job, "") // otherwise they end with the job
	} else if job, err := p.api.WaitTerminal(ctx, h.job, endWait); err == nil && cause == "" {
		cause = fmt.Sprintf("the tasks have ended: %s; see rc describe %s", cmp.Or(job.Message, job.KillReason, job.State), h.job)
		if job.ExitCode != nil {
			code = max(code, *job.ExitCode)
		}
		if p.stopping && job.Signal == "SIGKILL" {
			cause = "killed the tasks, which had not exited after SIGTERM"
		}
	}
	p.code = max(p.code, code)
	p.Logf("error: %s: %s", h.name, cmp.Or(cause, "the tasks have ended; see rc describe "+h.job))
	p.stop(ctx, "the tasks on "+h.name+" failed")
}
