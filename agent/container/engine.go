package container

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
	"time"

	"rcd/internal/clock"
)

// ErrNoEngine means that the host has neither Docker nor Podman.
var ErrNoEngine = errors.New("the host has neither docker nor podman")

// ErrHost and ErrNoSpace are wrapped by the error of an image that another host may be able to get. With
// ErrNoSpace, the cause is a full disk.
var (
	ErrHost    = errors.New("the host cannot get the image")
	ErrNoSpace = errors.New("the host has no room for the image")
)

// errNoResponse means that the engine hangs. A new attempt would take as long.
var errNoResponse = errors.New("does not respond; restart it on the host")

const (
	// responseTimeout is the usual Engine.Timeout. Removing a container from a busy disk, and a restart
	// of Docker, take seconds.
	responseTimeout = 30 * time.Second
	// pipeTimeout is how long to wait for the end of the output of a program that was killed.
	pipeTimeout = time.Second
	// retryPause is the pause between two attempts to reach an engine that restarts.
	retryPause = 500 * time.Millisecond
)

// Engine is the command line program of Docker or Podman. It is part of the job's specification on
// disk.
type Engine struct {
	Program string   `cbor:"1,keyasint"`           // its path
	Podman  bool     `cbor:"2,keyasint,omitempty"` // otherwise it is Docker
	Env     []string `cbor:"3,keyasint,omitempty"` // its environment, as NAME=VALUE
	// Timeout is how long the engine may take to respond to a request that transfers no image, and to
	// restart.
	Timeout time.Duration `cbor:"4,keyasint"`
}

// Find returns the engine of this host: Docker if both are installed. It returns ErrNoEngine, or another
// error if the engine does not respond.
func Find(ctx context.Context) (Engine, error) {
	var problem error
	for _, name := range []string{"docker", "podman"} {
		path, err := exec.LookPath(name)
		if err != nil {
			continue
		}
		e := Engine{Program: path, Podman: name == "podman", Env: environment(name == "podman"), Timeout: responseTimeout}
		version, err := e.output(ctx, "--version")
		if !e.Podman && strings.Contains(strings.ToLower(version), "podman") {
			continue // a script that runs podman
		}
		if err == nil {
			_, err = e.names(ctx, "")
		}
		if err == nil {
			return e, nil
		}
		if problem = errors.Join(problem, err); ctx.Err() != nil {
			break // there is no time to ask the next one
		}
	}
	if problem != nil {
		return Engine{}, problem
	}
	return Engine{}, ErrNoEngine
}

// environment returns the variables of this process that the engine needs to find its configuration,
// its socket and its other programs. Podman also downloads images itself, which Docker leaves to its daemon.
func environment(podman bool) []string {
	return slices.DeleteFunc(os.Environ(), func(entry string) bool {
		name, _, _ := strings.Cut(entry, "=")
		if isProxy(entry) || slices.Contains([]string{"REGISTRY_AUTH_FILE", "SSL_CERT_FILE", "SSL_CERT_DIR"}, name) {
			return !podman
		}
		return !slices.Contains([]string{"PATH", "HOME", "DBUS_SESSION_BUS_ADDRESS"}, name) &&
			!strings.HasPrefix(name, "DOCKER_") && !strings.HasPrefix(name, "CONTAINER") && !strings.HasPrefix(name, "XDG_")
	})
}

// isProxy reports whether a NAME=VALUE configures a proxy.
func isProxy(entry string) bool {
	name, _, _ := strings.Cut(entry, "=")
	return slices.Contains([]string{"http_proxy", "https_proxy", "no_proxy"}, strings.ToLower(name))
}

// Name returns docker or podman.
func (e Engine) Name() string {
	if e.Podman {
		return "podman"
	}
	return "docker"
}

// StorageDir returns the directory in which the engine stores images and containers, or "" if the
// engine does not report one.
func (e Engine) StorageDir(ctx context.Context) string {
	format := "{{.DockerRootDir}}"
	if e.Podman {
		format = "{{.Store.GraphRoot}}"
	}
	out, _ := e.output(ctx, "info", "--format", format) // the exit status is unreliable; see Engine.output
	if dir := strings.TrimSpace(out); strings.HasPrefix(dir, "/") {
		return dir
	}
	return ""
}

// rootless reports whether the engine has only the rights of the user of this process, and maps its
// user IDs.
func (e Engine) rootless() bool { return e.Podman && os.Getuid() != 0 }

// output runs the program and returns what it prints to stdout. The shim of a job reaps all of its
// children, so the exit status can be lost: callers recognize a success by the output.
func (e Engine) output(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, e.Timeout)
	defer cancel()
	var stdout, stderr bytes.Buffer
	err := e.run(ctx, &stdout, &stderr, args...)
	return stdout.String(), e.explain(ctx, err, stderr.String())
}

// run runs the program until it ends or ctx does.
func (e Engine) run(ctx context.Context, stdout, stderr io.Writer, args ...string) error {
	cmd := exec.CommandContext(ctx, e.Program, args...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr, cmd.WaitDelay = "/", e.Env, stdout, stderr, pipeTimeout
	return cmd.Run()
}

// explain returns the error of a run with the last message of the program.
func (e Engine) explain(ctx context.Context, err error, messages string) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return fmt.Errorf("%s %w", e.Name(), errNoResponse)
	case ctx.Err() != nil:
		return ctx.Err()
	}
	if last := LastMessage(messages); last != "" {
		return fmt.Errorf("%s: %s", e.Name(), last)
	}
	return fmt.Errorf("%s: %w", e.Name(), err)
}

// LastMessage returns the last line of the messages of an engine that is neither empty nor advice, or "".
func LastMessage(messages string) string {
	last := ""
	for line := range strings.Lines(messages) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "Run '") && !strings.HasPrefix(line, "See '") {
			last = line
		}
	}
	last = strings.TrimPrefix(strings.TrimPrefix(last, "docker: "), "Error response from daemon: ")
	return strings.ToValidUTF8(strings.TrimPrefix(last, "Error: "), "?")
}

// retry calls f again after the engine was not reachable, because it may be restarting.
func (e Engine) retry(ctx context.Context, f func() error) error {
	err := f()
	if err == nil || errors.Is(err, errNoResponse) {
		return err
	}
	for deadline := time.Now().Add(e.Timeout); ; {
		if _, err := e.names(ctx, ""); err == nil {
			return f()
		} else if errors.Is(err, errNoResponse) || time.Now().After(deadline) {
			return err
		}
		if err := clock.Sleep(ctx, retryPause); err != nil {
			return err
		}
	}
}

// names returns the containers whose names contain a text, whether they run or not.
func (e Engine) names(ctx context.Context, text string) ([]string, error) {
	args := []string{"ps", "--all", "--no-trunc", "--format", "table {{.Names}}"}
	if text != "" {
		args = append(args, "--filter", "name="+text)
	}
	out, err := e.output(ctx, args...)
	// The heading is printed only by a successful run, also if there are no containers.
	if lines := strings.Fields(out); len(lines) > 0 && lines[0] == "NAMES" {
		return lines[1:], nil
	}
	if err == nil {
		err = fmt.Errorf("%s does not list its containers", filepath.Base(e.Program))
	}
	return nil, err
}
