package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"rcd/jepsen/history"
	"rcd/jepsen/loopfs"
)

// program is a testing.TB outside of a test, so that the program can use the cluster of the tests.
type program struct {
	testing.TB // nil; the methods below are those that the cluster uses
	log        io.Writer
	dir        string
	ctx        context.Context

	mu       sync.Mutex
	cleanups []func()
	temps    int
	failed   bool
	reason   string // the last error
}

// ended is the panic with which FailNow ends the program.
type ended struct{}

func newProgram(log io.Writer) *program {
	ctx, _ := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	return &program{ctx: ctx, log: log}
}

// run runs do, then the functions of Cleanup, also after FailNow or an interrupt.
func (p *program) run(do func()) {
	dir, err := os.MkdirTemp("", "rc-chaos-")
	if err != nil {
		fmt.Fprintln(os.Stderr, "chaos:", err)
		os.Exit(2)
	}
	p.dir = dir
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer func() { p.recover(recover()) }()
		do()
	}()
	select {
	case <-done:
	case <-p.ctx.Done():
		p.Errorf("interrupted")
		select { // a fault that ends now starts processes, which the functions below stop
		case <-done:
		case <-time.After(time.Minute):
		}
	}
	for _, f := range slices.Backward(p.cleanups) {
		func() {
			defer func() { p.recover(recover()) }()
			f()
		}()
	}
	_ = exec.Command("chmod", "-R", "u+w", dir).Run() // environments are read-only
	os.RemoveAll(dir)
}

// part runs do with its own cleanups, as a subtest does. If it fails, the program ends.
func (p *program) part(do func(*program)) {
	part := &program{ctx: p.ctx, log: p.log}
	part.run(func() {
		part.Cleanup(func() { p.adoptLogs(part) })
		do(part)
	})
	if part.Failed() {
		p.mu.Lock()
		p.failed, p.reason = true, part.reason
		p.mu.Unlock()
		p.FailNow()
	}
}

// adoptLogs moves the logs of a finished part (see program.part) into p's directory, where keepLogs
// finds them. They may be needed to explain a violation that is found later.
func (p *program) adoptLogs(part *program) {
	dir := p.TempDir()
	logs, err := filepath.Glob(filepath.Join(part.dir, "*", "*.log"))
	for _, path := range logs {
		name := fmt.Sprintf("part%s-%s", filepath.Base(dir), filepath.Base(path))
		err = errors.Join(err, os.Rename(path, filepath.Join(dir, name)))
	}
	if err != nil {
		p.Logf("cannot keep all logs: %v", err)
	}
}

// recover reports whether a recovered value is that of FailNow. It panics again with others.
func (p *program) recover(value any) bool {
	if _, ok := value.(ended); !ok && value != nil {
		panic(value)
	}
	return value != nil
}

// keepLogs writes the history, unless it is nil, and the logs of all processes to dir.
func (p *program) keepLogs(dir string, h *history.History) {
	logs, err := filepath.Glob(filepath.Join(p.dir, "*", "*.log"))
	err = errors.Join(err, os.MkdirAll(dir, 0o755))
	if h != nil {
		text, jsonErr := json.Marshal(h)
		err = errors.Join(err, jsonErr, os.WriteFile(filepath.Join(dir, "history.json"), text, 0o644))
	}
	for _, path := range logs {
		text, readErr := os.ReadFile(path)
		err = errors.Join(err, readErr, os.WriteFile(filepath.Join(dir, filepath.Base(path)), text, 0o644))
	}
	if err != nil {
		p.Logf("cannot keep all logs: %v", err)
	}
	p.Logf("the logs are in %s", dir)
}

// keepRaft copies the log and the snapshots of a stopped controller to dir, for rcd log replay.
func (p *program) keepRaft(dir, dataDir string) {
	to := filepath.Join(dir, "raft")
	if err := errors.Join(os.RemoveAll(to), os.CopyFS(to, os.DirFS(filepath.Join(dataDir, "raft")))); err != nil {
		p.Logf("cannot keep the data of %s: %v", dataDir, err)
	}
}

func (p *program) Helper()                         {}
func (p *program) Name() string                    { return "chaos" }
func (p *program) Context() context.Context        { return p.ctx }
func (p *program) Log(args ...any)                 { fmt.Fprintln(p.log, args...) }
func (p *program) Logf(format string, args ...any) { fmt.Fprintf(p.log, format+"\n", args...) }
func (p *program) Error(args ...any)               { p.fail(fmt.Sprintln(args...)) }
func (p *program) Errorf(f string, args ...any)    { p.fail(fmt.Sprintf(f, args...)) }
func (p *program) Fatal(args ...any)               { p.Error(args...); p.FailNow() }
func (p *program) Fatalf(f string, args ...any)    { p.Errorf(f, args...); p.FailNow() }
func (p *program) FailNow()                        { panic(ended{}) }

func (p *program) fail(reason string) {
	p.Log(reason)
	p.mu.Lock()
	defer p.mu.Unlock()
	p.failed, p.reason = true, reason
}

func (p *program) Failed() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.failed
}

func (p *program) Cleanup(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cleanups = append(p.cleanups, f)
}

func (p *program) TempDir() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.temps++
	dir := filepath.Join(p.dir, fmt.Sprint(p.temps))
	if err := os.Mkdir(dir, 0o700); err != nil {
		panic(err)
	}
	return dir
}

func (p *program) Skip(args ...any)            { p.Log(args...); panic(ended{}) }
func (p *program) Skipf(f string, args ...any) { p.Logf(f, args...); panic(ended{}) }

// canMount reports whether file systems can be mounted, for faults of disks.
func (p *program) canMount() (ok bool) {
	defer func() { p.recover(recover()) }()
	disk := loopfs.Mount(p, p.TempDir(), 8)
	disk.Break()
	disk.Repair()
	return true
}
