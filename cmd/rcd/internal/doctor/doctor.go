package doctor

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/config"
	"rcd/agent/probe"
)

// Status is the result of a check.
type Status string

// The results, as in the JSON of rcd agent doctor.
const (
	OK      Status = "ok"
	Warning Status = "warning" // jobs run, but something will not work
	Error   Status = "error"   // some or all devices cannot run jobs
	Skipped Status = "skipped" // it depends on a check that has failed, or no GPU is free for it
)

// Verdict is the result of the CUDA trials. The Status does not show it: that is also OK on a host without GPUs.
type Verdict string

// The verdicts. A line has none if no GPU was tested.
const (
	Passed Verdict = "passed" // on each GPU that was tested
	Failed Verdict = "failed" // on at least one GPU
)

// Line is the result of one check. Fix is set for a Warning and an Error, unless Text contains it.
type Line struct {
	Check  string `json:"check"`
	Status Status `json:"status"`
	Text   string `json:"text"`
	Fix    string `json:"fix,omitempty"`

	Verdict Verdict `json:"verdict,omitempty"` // only for CheckCUDA
}

// CheckCUDA is the name of the check that runs the CUDA trials.
const CheckCUDA = "CUDA"

func ok(format string, args ...any) Line { return Line{Status: OK, Text: fmt.Sprintf(format, args...)} }

// patience limits a check. It is a little longer than the probe waits for a driver that hangs.
const patience = 6 * time.Second

// host is what the checks share.
type host struct {
	config config.Config
	lib    probe.Library
	root   string // of /dev, /etc and /sys
	scan   func() ([]probe.GPU, error)

	scanTook time.Duration // see awaitDriver
	// ownMemlock is read before the checks, because that of the device filter raises it for a moment.
	ownMemlock unix.Rlimit
}

// check is a named test of the host.
type check struct {
	name string
	run  func(context.Context) Line
	hung string // the fix if it does not return
}

// Run checks the host for an agent with a configuration, and returns a line for each check, in a fixed
// order. It returns within seconds, even if a driver or a disk hangs; their goroutines are then left.
// Only a driver that starts can delay it, by up to probe.StartWithin, and CUDA, by cuda.Timeout if it
// hangs. The program must pass cuda.Command to cuda.Main.
func Run(ctx context.Context, c config.Config, lib probe.Library) []Line {
	h := newHost(ctx, c, lib, "/")
	h.awaitDriver()
	_ = unix.Getrlimit(unix.RLIMIT_MEMLOCK, &h.ownMemlock) // the arguments are valid
	lines := runAll(ctx, []check{
		{"driver", h.driver, "check dmesg"},
		{"GPUs", h.gpus, "check dmesg"},
		{"fabric", h.fabric, "check dmesg"},
		{"cgroups", h.cgroups, "check that the agent responds: rcd agent status"},
		{"device filter", h.filter, "check dmesg"},
		{"RemoveIPC", h.removeIPC, "check systemd-logind and the user directory service, such as LDAP"},
		{"containers", h.containers, "restart the container engine"},
		{"disk", h.disk, "check the file system of " + c.DataDir},
		{"home", h.homes, "check the file system of the home directories"},
		{"memlock", h.memlock, "check systemd, and the file system of " + c.DataDir},
	})
	line := h.cuda(ctx) // it has its own time limits, and must stop its processes before it returns
	line.Check = CheckCUDA
	return slices.Concat(lines, []Line{line}, runAll(ctx, []check{
		{"Python", h.python, "check the file system of python3"},
		{"mounts", h.mounts, "check dmesg"},
	}))
}

func newHost(ctx context.Context, c config.Config, lib probe.Library, root string) *host {
	return &host{config: c, lib: lib, root: root, scan: sync.OnceValues(func() ([]probe.GPU, error) { return probe.Patient{Library: lib}.GPUs(ctx) })}
}

// runAll runs checks concurrently.
func runAll(ctx context.Context, checks []check) []Line {
	lines := make([]Line, len(checks))
	var wait sync.WaitGroup
	for i, c := range checks {
		wait.Go(func() {
			line, err := inTime(ctx, func(ctx context.Context) (Line, error) { return c.run(ctx), nil })
			if err != nil {
				line = Line{Status: Error, Text: err.Error(), Fix: c.hung}
			}
			line.Check = c.name
			lines[i] = line
		})
	}
	wait.Wait()
	return lines
}

// inTime returns the result of f, or an error after patience or when ctx ends. f then keeps running.
func inTime[T any](ctx context.Context, f func(context.Context) (T, error)) (T, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, patience, fmt.Errorf("no result within %v", patience))
	defer cancel()
	var value, zero T
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		value, err = f(ctx)
	}()
	select {
	case <-done:
		return value, err
	case <-ctx.Done():
		return zero, context.Cause(ctx)
	}
}
