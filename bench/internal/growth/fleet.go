package growth

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"rcd/bench/internal/system"
	"rcd/internal/clock"
	"rcd/internal/testing/sandbox"
	"rcd/jepsen/rig"
)

const (
	devicesOfHost = 8
	// hostsAtOnce connect at the same time. More would exceed the limit of connections without a token.
	hostsAtOnce = 100
)

// fleet contains the simulated hosts.
type fleet struct{ hosts []*host }

type host struct {
	*rig.Host
	started []uint64 // the running jobs, oldest first
}

// connect adds hosts with this many devices in all, and waits until the leader has admitted them.
func (f *fleet) connect(ctx context.Context, rc *system.RC, devices int) error {
	for left := devices; left > 0; left -= devicesOfHost {
		name := fmt.Sprint("h", len(f.hosts))
		f.hosts = append(f.hosts, &host{Host: rig.StartHost(rig.HostConfig{
			Name: name, Instance: name + "-1", Devices: min(left, devicesOfHost), Addresses: rc.Addresses, Pin: rc.Pin,
			Token: rc.WorkerToken, Dial: new(net.Dialer).DialContext, Logger: slog.New(slog.DiscardHandler),
		})})
		if len(f.hosts)%hostsAtOnce != 0 && left > devicesOfHost {
			continue
		}
		if err := sandbox.Until(ctx, "the hosts", f.admitted); err != nil {
			return err
		}
	}
	return nil
}

func (f *fleet) admitted(context.Context) error {
	for _, h := range f.hosts {
		if h.Welcomes() == 0 {
			return fmt.Errorf("%s is not admitted", h.Name)
		}
	}
	return nil
}

func (f *fleet) disconnect() {
	var all sync.WaitGroup
	for _, h := range f.hosts {
		all.Go(h.Stop)
	}
	all.Wait()
}

// running counts the jobs that run on the hosts.
func (f *fleet) running() (n int) {
	for _, h := range f.hosts {
		n += len(h.Running())
	}
	return n
}

// reconnects counts the sessions that hosts have opened after their first.
func (f *fleet) reconnects() (n int) {
	for _, h := range f.hosts {
		n += h.Welcomes() - 1
	}
	return n
}

// finishJobs ends one job for each device in each period, at even intervals, so the load is steady from the start.
// stop returns the number of ended jobs.
func (f *fleet) finishJobs(ctx context.Context, period time.Duration) (stop func() int) {
	var turns []*host
	for device := range devicesOfHost {
		for _, h := range f.hosts {
			if device < len(h.Devices) {
				turns = append(turns, h)
			}
		}
	}
	ctx, cancel := context.WithCancel(ctx)
	result := make(chan int)
	go func() {
		ended, due := 0, time.Now()
		for i := 0; ctx.Err() == nil; i++ {
			if turns[i%len(turns)].finishOldest() {
				ended++
			}
			due = due.Add(period / time.Duration(len(turns)))
			_ = clock.Sleep(ctx, time.Until(due)) // the loop checks ctx
		}
		result <- ended
	}()
	return func() int {
		cancel()
		return <-result
	}
}

// finishOldest lets the oldest job print a line and succeed. It returns false if no job runs.
func (h *host) finishOldest() bool {
	for _, job := range h.Running() {
		if !slices.Contains(h.started, job) {
			h.started = append(h.started, job)
		}
	}
	if len(h.started) == 0 {
		return false
	}
	h.Print(h.started[0], "loss 0.25\n")
	h.Exit(h.started[0], 0)
	h.started = h.started[1:]
	return true
}

// runningJob is a job on its host.
type runningJob struct {
	host   *host
	number uint64
}

// jobs lists the jobs that run on the hosts.
func (f *fleet) jobs() (all []runningJob) {
	for _, h := range f.hosts {
		for _, number := range h.Running() {
			all = append(all, runningJob{h, number})
		}
	}
	return all
}

// printLines lets each job print a line in each printEvery, at even intervals, until stop is called.
func printLines(ctx context.Context, jobs []runningJob) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var printer sync.WaitGroup
	printer.Go(func() {
		due := time.Now()
		for i := 0; ctx.Err() == nil; i++ {
			job := jobs[i%len(jobs)]
			job.host.Print(job.number, "step 1200 loss 0.2513 lr 0.0003 tokens/s 41250\n")
			due = due.Add(printEvery / time.Duration(len(jobs)))
			_ = clock.Sleep(ctx, time.Until(due)) // the loop checks ctx
		}
	})
	return func() {
		cancel()
		printer.Wait()
	}
}
