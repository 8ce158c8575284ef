package sandbox

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"rcd/internal/clock"
)

const (
	// commandLimit ends a command that hangs, and waitLimit a wait for a condition.
	commandLimit = 2 * time.Minute
	waitLimit    = time.Minute
	waitInterval = 50 * time.Millisecond
	// stopGrace is the time from SIGTERM to SIGKILL. rcd dev needs up to 40 s to stop its jobs.
	stopGrace = 45 * time.Second
	// shownBytes is how much of the end of a log or of stderr an error contains.
	shownBytes = 1000
)

// Site is a temporary directory with the servers that use it. Only Run and RunTo can be called concurrently.
type Site struct {
	Dir string
	// Env is the environment of commands. Of this process, it has only PATH, so no configuration of the user applies.
	Env []string

	servers []*Server
}

// NewSite creates a directory whose name starts with name. Close removes it.
func NewSite(name string) (*Site, error) {
	dir, err := os.MkdirTemp("", name+"-")
	if err != nil {
		return nil, err
	}
	return &Site{Dir: dir, Env: []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "TMPDIR=" + dir}}, nil
}

// Path returns the path of a file in the directory.
func (s *Site) Path(name string) string { return filepath.Join(s.Dir, name) }

// Server is a process that runs until its site is closed.
type Server struct {
	*os.Process
	exited chan struct{}
}

// Start starts a server with an environment. Its output is appended to the file "log". It gets its own session, so
// that Ctrl-C does not reach it, and Linux gives it its own share of the CPUs.
func (s *Site) Start(env []string, argv ...string) (*Server, error) {
	log, err := os.OpenFile(s.Path("log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer func() { _ = log.Close() }()
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = s.Dir, env, log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGTERM}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	server := &Server{Process: cmd.Process, exited: make(chan struct{})}
	go func() {
		defer close(server.exited)
		_ = cmd.Wait() // a server may be killed on purpose
	}()
	s.servers = append(s.servers, server)
	return server, nil
}

// Log returns the output of all servers so far.
func (s *Site) Log() string {
	text, _ := os.ReadFile(s.Path("log")) // there is none before the first server
	return string(text)
}

// Abort closes a site whose start has failed, and returns the cause with the end of the log.
func (s *Site) Abort(cause error) error {
	return errors.Join(fmt.Errorf("%w\n%s", cause, tail(s.Log())), s.Close())
}

// Run runs a command and returns its stdout. The error contains its stderr.
func (s *Site) Run(ctx context.Context, argv ...string) (string, error) {
	var out bytes.Buffer
	err := s.RunTo(ctx, &out, argv...)
	return out.String(), err
}

// RunTo is like Run, but writes stdout to out.
func (s *Site) RunTo(ctx context.Context, out io.Writer, argv ...string) error {
	ctx, cancel := context.WithTimeout(ctx, commandLimit)
	defer cancel()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = s.Dir, s.Env, out, &stderr, 5*time.Second
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("%s: %w: %s", filepath.Base(argv[0]), err, tail(stderr.String()))
	}
	return nil
}

func tail(text string) string { return strings.TrimSpace(text[max(0, len(text)-shownBytes):]) }

// Close stops the servers, the last one first, and removes the directory.
func (s *Site) Close() error {
	for _, server := range slices.Backward(s.servers) {
		_ = server.Signal(syscall.SIGTERM) // fails if it has exited
		select {
		case <-server.exited:
		case <-time.After(stopGrace):
			_ = server.Kill()
			<-server.exited
		}
	}
	return os.RemoveAll(s.Dir)
}

// Until repeats check until it returns nil, for up to a minute. Its error has the last one of check.
func Until(ctx context.Context, what string, check func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, waitLimit)
	defer cancel()
	for {
		err := check(ctx)
		if err == nil {
			return nil
		}
		if ended := clock.Sleep(ctx, waitInterval); ended != nil {
			return fmt.Errorf("wait for %s: %w: %w", what, ended, err)
		}
	}
}
