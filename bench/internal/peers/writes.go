package peers

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"rcd/bench/internal/report"
	"rcd/bench/internal/system"
	"rcd/internal/clock"
)

// deferredWork is how long a member still works after a write: rc writes its journal every 250 ms.
const deferredWork = 300 * time.Millisecond

// clientCounts are the numbers of concurrent clients for which rates are measured.
var clientCounts = []int{1, 64}

func rateOf(what string, clients int) figure {
	name := fmt.Sprintf("%s, %d clients", what, clients)
	if clients == 1 {
		name = what + ", 1 client"
	}
	return figure{name: name, unit: "/s", more: true}
}

// load describes clients that each repeat a call.
type load struct {
	clients int
	limit   time.Duration // no call starts after it
	calls   int           // of all clients together; 0: no limit
}

// run returns the number of calls. The first error ends it.
func (l load) run(ctx context.Context, call func(context.Context) error) (int, error) {
	var begun, done atomic.Int64
	group, ctx := errgroup.WithContext(ctx)
	deadline := time.Now().Add(l.limit)
	for range l.clients {
		group.Go(func() error {
			for time.Now().Before(deadline) && (l.calls == 0 || begun.Add(1) <= int64(l.calls)) {
				if err := call(ctx); err != nil {
					return err
				}
				done.Add(1)
			}
			return nil
		})
	}
	err := group.Wait()
	return int(done.Load()), err
}

// rate returns the calls a second, until the last one has returned.
func (l load) rate(ctx context.Context, call func(context.Context) error) (float64, error) {
	begun := time.Now()
	n, err := l.run(ctx, call)
	return float64(n) / time.Since(begun).Seconds(), err
}

// writeToLeader returns a call that writes to the current leader.
func writeToLeader(ctx context.Context, s system.Store) (func(context.Context) error, error) {
	leader, err := s.Leader(ctx)
	return func(ctx context.Context) error { return s.Write(ctx, leader) }, err
}

// writes measures the rate and the CPU time of accepted writes. All GPUs of rc are busy, so its jobs stay queued.
func (c *comparison) writes(ctx context.Context) error {
	systems, err := c.stores(ctx, gpus)
	if err != nil {
		return err
	}
	for _, clients := range clientCounts {
		err := sample(c, rateOf("API writes", clients), systems, c.sizes.rounds, func(s system.Store) (float64, error) {
			write, err := writeToLeader(ctx, s)
			if err != nil {
				return 0, err
			}
			connect := load{clients: clients, limit: time.Minute, calls: clients}
			if _, err := connect.run(ctx, write); err != nil {
				return 0, err
			}
			return load{clients: clients, limit: c.sizes.load}.rate(ctx, write)
		})
		if err != nil {
			return err
		}
		f := figure{name: rateOf("CPU of all members for a write", clients).name, unit: "µs"}
		err = sample(c, f, systems, c.sizes.rounds, func(s system.Store) (float64, error) {
			return cpuOfWrite(ctx, s, load{clients: clients, limit: c.sizes.load})
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// cpuOfWrite returns the CPU time of all members for one write of a load, in µs.
func cpuOfWrite(ctx context.Context, s system.Store, l load) (float64, error) {
	write, err := writeToLeader(ctx, s)
	if err != nil {
		return 0, err
	}
	before, err := settledCPU(ctx, s)
	if err != nil {
		return 0, err
	}
	n, err := l.run(ctx, write)
	if err != nil {
		return 0, err
	}
	after, err := settledCPU(ctx, s)
	return float64((after - before).Microseconds()) / float64(n), err
}

// settledCPU waits for deferredWork, and returns the CPU time of all members.
func settledCPU(ctx context.Context, s system.Store) (sum time.Duration, err error) {
	if err := clock.Sleep(ctx, deferredWork); err != nil {
		return 0, err
	}
	for member := range system.Members {
		used, err := system.CPU(s.PID(member))
		if err != nil {
			return 0, err
		}
		sum += used
	}
	return sum, nil
}

// failover measures the time from kill -9 of the leader to the next write that another member accepts.
func (c *comparison) failover(ctx context.Context) error {
	systems, err := c.stores(ctx, 0)
	if err != nil {
		return err
	}
	f := figure{name: "next write after the leader is killed", unit: "ms"}
	return sample(c, f, systems, c.sizes.faults, func(s system.Store) (float64, error) {
		leader, err := s.Leader(ctx)
		if err != nil {
			return 0, err
		}
		if err := system.ConnectToFollowers(ctx, s, leader); err != nil {
			return 0, err
		}
		took, err := system.KillAndWrite(ctx, s, leader)
		if err != nil {
			return 0, err
		}
		if err := s.Restart(leader); err != nil {
			return 0, err
		}
		_, err = s.Leader(ctx) // the member catches up before the turn of the other system
		return report.MS(took), err
	})
}
