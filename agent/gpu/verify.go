package gpu

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"rcd/agent/probe"
	"rcd/internal/clock"
	"rcd/model"
)

const (
	// cleanWithin is how long the driver may take to free the memory of an ended process: a second
	// or two for a large one, more for many at once.
	cleanWithin = 10 * time.Second
	// cleanAgain is the pause between two checks.
	cleanAgain = 200 * time.Millisecond
	// A GPU is clean if its memory without a process exceeds the value before the job by no more than
	// this, or by this many percent, because contexts of the driver change.
	slackBytes   = 256 << 20
	slackPercent = 1
	// sharedSlack… replace them if programs outside rc have a part of that memory. A desktop opens
	// and closes windows of some hundred MiB.
	sharedSlackBytes   = 1 << 30
	sharedSlackPercent = 10
	// maxReserved is how much of the used memory may be what the driver reserves, unless it is exact.
	maxReserved = 1 << 30
)

// Verify checks the GPUs of devices after a lease. It returns the problem of each one on which the
// lease has left something, or which does not respond. Passed lists the device again when the problem is
// gone.
func (h *Health) Verify(ctx context.Context, devices []string) map[string]string {
	problems := map[string]string{}
	var mu sync.Mutex // guards problems
	var wait sync.WaitGroup
	for _, device := range devices {
		if h.Watches(device) {
			wait.Go(func() {
				if left := h.verify(ctx, device); left != "" {
					mu.Lock()
					defer mu.Unlock()
					problems[device] = left
				}
			})
		}
	}
	wait.Wait()
	if len(problems) > 0 {
		h.mu.Lock()
		for device := range problems {
			if l := h.on(device).lease; l != nil {
				l.Dirty, h.unsaved = true, true
			}
		}
		h.mu.Unlock()
		h.save() // before the fault is reported, so that no later agent answers it without this
	}
	return problems
}

// verify describes why a GPU is not clean after a lease, or returns "" if it is clean. It first
// waits for the GPU to become clean, and only then calls disownUnseen, because the driver keeps
// listing a job's exited processes until it has freed their memory.
func (h *Health) verify(ctx context.Context, device string) (left string) {
	within := func(limit time.Duration) string {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return h.untilClean(ctx, device)
	}
	left = within(cmp.Or(h.CleanWithin, cleanWithin))
	if left != "" && ctx.Err() == nil && h.disownUnseen(device) {
		return within(beforeTimeout)
	}
	if left == "" && h.devices.IsPart(device) {
		h.awaitUnexplained(ctx, device)
	}
	return left
}

// untilClean checks a GPU until it is clean or ctx ends, and returns what still uses it then.
func (h *Health) untilClean(ctx context.Context, device string) (left string) {
	for {
		found, err := h.read(ctx, device, false)
		h.mu.Lock()
		answered := h.of(device).answered
		h.mu.Unlock()
		switch {
		case err == nil:
			left = found
		case errors.Is(err, probe.ErrNotReady):
			return "" // an error of the host, which the scan of the GPUs reports
		case errors.Is(err, probe.ErrAbsent) && !answered:
			h.devices.Log.Warn("GPU not examined after a job: the library of the driver is missing", "device", device, "err", err)
			return ""
		case errors.Is(err, probe.ErrLost) && probe.LookUp(probe.XIDOffTheBus, h.xids()).Meaning == probe.MeansDevice:
			h.lost(device, err) // which is a fault
			return ""
		case ctx.Err() == nil || left == "":
			left = fmt.Sprintf("the driver does not respond after the job (%v); check dmesg, and reset the GPU or reboot if that lasts", err)
		}
		if left == "" || clock.Sleep(ctx, cleanAgain) != nil {
			return left
		}
	}
}

// Passed returns model.CheckLeftovers for each device whose GPU responded to the last read, and on which
// no lease has anything. It does not call the driver: Outside and Verify do.
func (h *Health) Passed() (passed []model.PassedCheck) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, card := range h.names {
		for _, device := range h.devices.Names(card) {
			if s := h.of(card); s.responds && s.isClean(h.on(device)) {
				passed = append(passed, model.PassedCheck{Device: device, Check: model.CheckLeftovers})
			}
		}
	}
	return passed
}

// leftovers describes what the lease has on a GPU, or returns "". On WSL2, memory without a process says
// nothing about a job.
func (l *lease) leftovers(use probe.Use, wsl bool) string {
	var parts []string
	for _, p := range use.Processes {
		if l.Seen[p.PID].Leased {
			parts = append(parts, describe(p))
		}
	}
	before := l.Unowned
	if l.Listed && use.Unlisted { // the processes from before the job now have no name
		before = l.Used
	}
	if left := unowned(use); l.Examined && !wsl && left > before+l.slack(use) {
		parts = append(parts, fmt.Sprintf("%d MiB in use by no known process (%d MiB before the job)", left>>20, before>>20))
	}
	if len(parts) == 0 {
		return ""
	}
	return strings.Join(parts, ", ") + " after the job"
}

// slack returns by how much the memory without a process may grow during the lease.
func (l *lease) slack(use probe.Use) uint64 {
	slack := max(slackBytes, use.TotalBytes/100*slackPercent)
	hadOthers := l.Unowned > slack && (use.Exact || l.Unowned > maxReserved)
	unmeasured := func(p probe.Process) bool { return p.UsedBytes == 0 && !l.Seen[p.PID].Leased }
	gainedReserve := l.Exact && !use.Exact
	if hadOthers || gainedReserve || use.Unlisted || slices.ContainsFunc(use.Processes, unmeasured) {
		return max(sharedSlackBytes, use.TotalBytes/100*sharedSlackPercent)
	}
	return slack
}

// describe describes a leftover process on a GPU.
func describe(p probe.Process) string {
	name := printable(p.Command)
	switch {
	case name != "":
	case probe.SeesHostPIDs():
		name = "no longer in the process table"
	default:
		name = "a process outside this PID namespace"
	}
	if p.UsedBytes == 0 {
		return fmt.Sprintf("in use by pid %d (%s)", p.PID, name)
	}
	return fmt.Sprintf("%d MiB in use by pid %d (%s)", p.UsedBytes>>20, p.PID, name)
}
