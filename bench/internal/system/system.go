package system

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/testing/sandbox"
)

// Name identifies a system in tables.
type Name string

// The systems.
const (
	NameRC    Name = "rc"
	NameSlurm Name = "Slurm"
	NameEtcd  Name = "etcd"
)

// Members is the number of controllers of rc, and of members of etcd.
const Members = 3

// System is a running system.
type System interface {
	Name() Name
	Version(context.Context) (string, error)
	// Site runs the commands of the system.
	Site() *sandbox.Site
	// Close stops its jobs and servers, and removes their files.
	Close() error
}

// Scheduler is a system that runs jobs. Each job needs one GPU.
type Scheduler interface {
	System
	// RunCommand returns the command that runs a job in the foreground.
	RunCommand(argv ...string) []string
	// SubmitCommand returns the command that queues a job and exits.
	SubmitCommand(argv ...string) []string
	// ScriptCommand is like SubmitCommand, for a script of sh.
	ScriptCommand(script string) []string
	// ListCommand returns the command that prints a heading, and a line for each running or queued job.
	ListCommand() []string
	// SubmitArray queues n jobs that run true, with one request.
	SubmitArray(ctx context.Context, n int) error
	// Busy reports whether a job is queued or running.
	Busy(context.Context) (bool, error)
	// Succeeded counts the jobs that have succeeded.
	Succeeded(context.Context) (int, error)
}

// Store is a system that replicates writes. Its members are numbered from 0.
type Store interface {
	System
	// Leader waits until all members have the same log, and returns the leader.
	Leader(context.Context) (member int, err error)
	PID(member int) int
	// Restart starts a member that was killed.
	Restart(member int) error
	// DelaySyncs lengthens each disk sync of a member, from its next restart on. See CheckStrace.
	DelaySyncs(delay time.Duration)
	// Write sends one write to a member, without retries, and returns nil if it was accepted. It can be called concurrently.
	Write(ctx context.Context, member int) error
}

// KeepLogs copies the logs of a system's servers to a directory, which it creates.
func KeepLogs(s System, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	logs, err := filepath.Glob(s.Site().Path("data/*.log"))
	for _, path := range append(logs, s.Site().Path("log")) {
		text, readErr := os.ReadFile(path)
		err = errors.Join(err, readErr, os.WriteFile(filepath.Join(dir, filepath.Base(path)), text, 0o600))
	}
	return err
}

// newHTTP returns a client that keeps a connection for each concurrent request.
func newHTTP(transport *http.Transport) *http.Client {
	transport.MaxIdleConnsPerHost = 1024
	return &http.Client{Transport: transport, Timeout: 30 * time.Second}
}

// post returns the body and the trailer of a successful response.
func post(ctx context.Context, c *http.Client, url string, header http.Header, body []byte) ([]byte, http.Header, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, url, bytes.NewReader(body))
	if err != nil {
		return nil, nil, err
	}
	request.Header = header
	response, err := c.Do(request)
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s: %s: %s", url, response.Status, text)
	}
	return text, response.Trailer, err
}

// wordAfter returns the word that follows a label in a text.
func wordAfter(text, label string) (string, error) {
	_, rest, _ := strings.Cut(text, label)
	for word := range strings.FieldsSeq(rest) {
		return word, nil
	}
	return "", fmt.Errorf("no %q in %.200q", label, text)
}

// Memory returns the resident memory of a process in MiB: all of it, and the part without files, which it does not share.
func Memory(pid int) (resident, private float64, err error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, 0, err
	}
	for label, into := range map[string]*float64{"VmRSS:": &resident, "RssAnon:": &private} {
		word, err := wordAfter(string(status), label)
		if err != nil {
			return 0, 0, err
		}
		kib, err := strconv.Atoi(word)
		if err != nil {
			return 0, 0, err
		}
		*into = float64(kib) / 1024
	}
	return resident, private, nil
}

// CPU returns the CPU time of all threads of a process. Unlike /proc, its clock does not round to 10 ms.
func CPU(pid int) (time.Duration, error) {
	const schedulerClock = 2 // CPUCLOCK_SCHED; the ID is that of clock_getcpuclockid(3)
	var used unix.Timespec
	if err := unix.ClockGettime(int32(^pid<<3|schedulerClock), &used); err != nil {
		return 0, fmt.Errorf("read the CPU time of process %d: %w", pid, err)
	}
	return time.Duration(used.Nano()), nil
}
