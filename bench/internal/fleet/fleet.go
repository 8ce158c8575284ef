package fleet

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"rcd/internal/clock"
	"rcd/internal/net/pki"
	"rcd/internal/testing/sandbox"
	"rcd/jepsen/rig"
)

const (
	// DevicesOfHost is the number of GPUs in a host.
	DevicesOfHost = 8
	// hostsAtOnce is the number of hosts that connect concurrently. More would exceed the
	// controller's limit on unauthenticated connections.
	hostsAtOnce = 100
)

// Cluster contains what a host needs to join a cluster.
type Cluster struct {
	Addresses []string
	Pin       pki.Pin
	Token     string
}

// Fleet contains the simulated hosts. The zero value has none.
type Fleet struct {
	hosts []*host
	dials atomic.Int64
}

type host struct {
	*rig.Host
	started []uint64 // the running jobs, oldest first
}

// Connect adds enough hosts to provide the given total number of devices, and waits until the
// leader has admitted them.
func (f *Fleet) Connect(ctx context.Context, to Cluster, devices int) error {
	for left := devices; left > 0; left -= DevicesOfHost {
		name := fmt.Sprint("h", len(f.hosts))
		f.hosts = append(f.hosts, &host{Host: rig.StartHost(rig.HostConfig{
			Name: name, Instance: name + "-1", Devices: min(left, DevicesOfHost), Addresses: to.Addresses, Pin: to.Pin,
			Token: to.Token, Dial: f.dial, Logger: slog.New(slog.DiscardHandler),
		})})
		if len(f.hosts)%hostsAtOnce != 0 && left > DevicesOfHost {
			continue
		}
		if err := sandbox.Until(ctx, "the hosts", f.admitted); err != nil {
			return err
		}
	}
	return nil
}

func (f *Fleet) dial(ctx context.Context, network, address string) (net.Conn, error) {
	f.dials.Add(1)
	return new(net.Dialer).DialContext(ctx, network, address)
}

func (f *Fleet) admitted(context.Context) error {
	for _, h := range f.hosts {
		if h.Welcomes() == 0 {
			return fmt.Errorf("%s is not admitted", h.Name)
		}
	}
	return nil
}

// Disconnect stops all hosts.
func (f *Fleet) Disconnect() {
	var all sync.WaitGroup
	for _, h := range f.hosts {
		all.Go(h.Stop)
	}
	all.Wait()
}

// Running counts the jobs that run on the hosts.
func (f *Fleet) Running() (n int) {
	for _, h := range f.hosts {
		n += len(h.Running())
	}
	return n
}

// Reconnects counts the sessions that hosts have opened after their first.
func (f *Fleet) Reconnects() (n int) {
	for _, h := range f.hosts {
		n += h.Welcomes() - 1
	}
	return n
}

// FinishJobs starts ending jobs in the background, at a rate of one job per device per period. The
// jobs end at even intervals, so the load is steady from the start. Calling stop ends the load and
// returns the number of jobs that were ended.
func (f *Fleet) FinishJobs(ctx context.Context, period time.Duration) (stop func() int) {
	var turns []*host
	for device := range DevicesOfHost {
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

// Job is a running job on its host.
type Job struct {
	Host   *rig.Host
	Number uint64
}

// Jobs lists the jobs that run on the hosts.
func (f *Fleet) Jobs() (all []Job) {
	for _, h := range f.hosts {
		for _, number := range h.Running() {
			all = append(all, Job{h.Host, number})
		}
	}
	return all
}

// Totals are the counters of a fleet since its start.
type Totals struct {
	Dials    int
	Starts   int   // jobs started
	Running  int   // jobs currently running
	Sessions []int // for each host, the number of sessions that a leader has admitted
}

// Totals reads the counters.
func (f *Fleet) Totals() Totals {
	t := Totals{Dials: int(f.dials.Load()), Running: f.Running()}
	for _, h := range f.hosts {
		t.Sessions = append(t.Sessions, h.Welcomes())
		for _, n := range h.Starts() {
			t.Starts += n
		}
	}
	return t
}

// Reconnected reports whether every host has opened a new session with a leader after the earlier
// totals in since were read.
func (f *Fleet) Reconnected(since Totals) bool {
	for i, h := range f.hosts {
		if h.Welcomes() == since.Sessions[i] {
			return false
		}
	}
	return true
}
