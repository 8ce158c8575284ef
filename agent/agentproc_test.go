package agent

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/config"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/relay"
)

// long enables tests that take longer than a minute in total.
var long = flag.Bool("agent.long", false, "run the long tests too, such as 200 restarts")

// agentMain runs an agent in its own process, which a test can kill. Arguments: the address of the
// controller, the data directory, the token, the point at which it kills itself, if any, and a file
// with devices and verify scripts, if any. It ends with SIGTERM or when its stdin is closed, so
// that it never outlives the test.
func agentMain(args []string) int {
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGTERM)
	defer stop()
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	deps := Deps{Logger: slog.New(slog.NewTextHandler(os.Stderr, nil))}
	if last := point(args[3]); last != "" {
		deps.reached = func(p point) {
			if p == last {
				_ = unix.Kill(os.Getpid(), unix.SIGKILL) // always permitted
				select {}
			}
		}
		deps.shaped = func(a *agent) {
			if last == atRemoving {
				config := *a.settings()
				config.KeepJobs = 1
				a.live.Store(&config)
			}
			a.checks = append(a.checks, check{name: "nothing", inspect: func(context.Context, *job, model.Outcome) finding { return finding{} }})
		}
	}
	c := processConfig(args[0], args[1], args[2])
	if len(args) > 4 {
		more, err := config.Load(args[4])
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		c.Devices, c.Verify = more.Devices, more.Verify
	}
	if err := Run(ctx, c, deps); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

func processConfig(addr, dir, token string) config.Config {
	c := config.Config{Controllers: []string{addr}, Token: token, CAPin: authority(token).Pin(), Host: "box", DataDir: dir, KillGrace: 20 * time.Second, ImageTimeout: time.Minute, KeepJobs: 100_000, KeepBytes: 1 << 30, RunAs: self}
	for i := range 4 {
		c.Devices = append(c.Devices, config.Device{Name: fmt.Sprintf("gpu%d", i), Simulated: true})
	}
	return c
}

// agentProcess is such an agent.
type agentProcess struct {
	cmd  *exec.Cmd
	done chan struct{} // closed once it has ended
}

func startProcess(t *testing.T, c *control, dir string, dies point) *agentProcess {
	t.Helper()
	return runProcess(t, exec.Command(executable(t), "agent", c.addr, dir, token, string(dies)))
}

// startProcessWith is startProcess with devices and scripts of its own, in YAML.
func startProcessWith(t *testing.T, c *control, dir, more string) *agentProcess {
	t.Helper()
	path := filepath.Join(t.TempDir(), "agent.yaml")
	if err := os.WriteFile(path, []byte("controllers: ["+c.addr+"]\n"+more), 0o600); err != nil {
		t.Fatal(err)
	}
	return runProcess(t, exec.Command(executable(t), "agent", c.addr, dir, token, "", path))
}

// runProcess starts an agent that ends with the test at the latest.
func runProcess(t *testing.T, cmd *exec.Cmd) *agentProcess {
	t.Helper()
	log := &lastWords{}
	cmd.Stderr = log
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p := &agentProcess{cmd: cmd, done: make(chan struct{})}
	go func() {
		defer close(p.done)
		_ = cmd.Wait() // see ProcessState
	}()
	t.Cleanup(func() {
		p.end(unix.SIGKILL)
		stdin.Close()
		if t.Failed() {
			t.Logf("agent %d:\n%s", cmd.Process.Pid, log)
		}
	})
	return p
}

// end sends a signal and waits for the process to be gone.
func (p *agentProcess) end(sig unix.Signal) {
	_ = p.cmd.Process.Signal(sig) // it may have ended
	<-p.done
}

// killedItself waits until an agent has killed itself at its point.
func (p *agentProcess) killedItself(t *testing.T) {
	t.Helper()
	select {
	case <-p.done:
	case <-time.After(waitTimeout):
		t.Fatal("the agent never reached that point")
	}
	if state, ok := p.cmd.ProcessState.Sys().(syscall.WaitStatus); !ok || state.Signal() != syscall.SIGKILL {
		t.Fatalf("the agent ended with %v", p.cmd.ProcessState)
	}
}

// lastWords keeps the last output of an agent.
type lastWords struct {
	mu   sync.Mutex
	text []byte
}

func (w *lastWords) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.text = append(w.text, p...)
	w.text = w.text[max(0, len(w.text)-20_000):]
	return len(p), nil
}

func (w *lastWords) String() string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return string(w.text)
}

// recordStarts makes each new job with a command write its number before the command runs.
func (c *control) recordStarts() { c.starts = filepath.Join(c.t.TempDir(), "starts") }

// started returns the jobs that have started since recordStarts, sorted, and fails
// if one did so twice.
func (c *control) started(t *testing.T) (jobs []uint64) {
	t.Helper()
	for line := range strings.Lines(read(t, c.starts)) {
		job, err := strconv.ParseUint(strings.TrimSpace(line), 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		if slices.Contains(jobs, job) {
			t.Errorf("job %d has started twice", job)
		}
		jobs = append(jobs, job)
	}
	slices.Sort(jobs)
	return jobs
}

// wholeOutput reads an ended job's output, if its record is still kept.
func wholeOutput(t *testing.T, c *control, job uint64) (string, error) {
	t.Helper()
	var text string
	var end relay.End
	await.True(t, "output of the job", func() (ok bool) { // the agent may just be coming back
		var err error
		text, end, err = c.tryOutput(fmt.Sprintf("j-%d", job), 0, true)
		return err == nil
	})
	if !end.Complete {
		return text, errors.New(end.Reason)
	}
	return text, nil
}
