package overload

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"rcd/bench/internal/fleet"
	"rcd/bench/internal/report"
	"rcd/bench/internal/system"
	"rcd/client"
	"rcd/internal/clock"
)

const (
	// floodDevices is the number of devices that keep running jobs during a flood.
	floodDevices = 10 * fleet.DevicesOfHost
	// idleSamples is the number of calls that are timed before a flood.
	idleSamples = 40
	// samplePause is the pause between the timed calls of the user who is not flooding, and between
	// memory readings.
	samplePause = 100 * time.Millisecond
)

// flood sends requests to overload a server until ctx ends.
type flood func(ctx context.Context) error

// probe makes one round of calls as a user who is not flooding, and returns the duration of each
// call by name.
type probe func(ctx context.Context) (map[string]time.Duration, error)

func (t *trial) floodByOne(ctx context.Context) error    { return t.floodState(ctx, 1) }
func (t *trial) floodByTwenty(ctx context.Context) error { return t.floodState(ctx, 20) }

func (t *trial) floodState(ctx context.Context, flooders int) error {
	return t.floodRC(ctx, flooders, func(c *cluster, leader int, tokens []string) flood {
		return t.poll(func(ctx context.Context, loop int) error {
			return c.Get(ctx, leader, tokens[loop%len(tokens)], "/v1/state", io.Discard)
		})
	})
}

func (t *trial) floodWithPS(ctx context.Context) error {
	return t.floodRC(ctx, 1, func(c *cluster, _ int, tokens []string) flood {
		return func(ctx context.Context) error {
			const script = `for i in $(seq "$0"); do while :; do "$@"; done >/dev/null 2>&1 & done; wait`
			env := append(slices.Clone(c.Site().Env), "RC_TOKEN="+tokens[0])
			loops, err := c.Site().Start(env, append([]string{"sh", "-c", script, fmt.Sprint(t.sizes.loops)}, c.ListCommand()...)...)
			if err != nil {
				return err
			}
			<-ctx.Done()
			return syscall.Kill(-loops.Pid, syscall.SIGKILL)
		}
	})
}

// poll returns a flood of loops that repeat a read without any pause, even after an error.
func (t *trial) poll(read func(ctx context.Context, loop int) error) flood {
	return func(ctx context.Context) error {
		var loops sync.WaitGroup
		var served, failed atomic.Int64
		for loop := range t.sizes.loops {
			loops.Go(func() {
				for ctx.Err() == nil {
					if read(ctx, loop) == nil {
						served.Add(1)
					} else if ctx.Err() == nil {
						failed.Add(1)
					}
				}
			})
		}
		loops.Wait()
		t.record("polls that were served", float64(served.Load()), "")
		t.record("polls that were rejected or failed", float64(failed.Load()), "")
		return nil
	}
}

// floodRC measures a cluster with a long queue during a flood by some users.
func (t *trial) floodRC(ctx context.Context, flooders int, floodOf func(c *cluster, leader int, tokens []string) flood) error {
	return t.withCluster(ctx, shape{devices: floodDevices, queued: t.sizes.queued}, func(c *cluster) error {
		var tokens []string
		for i := range flooders + 1 {
			secret, _, err := c.Client.CreateToken(ctx, client.TokenOptions{Name: fmt.Sprint("person", i), Role: "client"})
			if err != nil {
				return err
			}
			tokens = append(tokens, secret)
		}
		c.Site().Env = append(c.Site().Env, "RC_TOKEN="+tokens[flooders]) // the user who is not flooding
		leader, err := c.Leader(ctx)
		if err != nil {
			return err
		}
		calls := func(ctx context.Context) (map[string]time.Duration, error) {
			submit, kill, err := c.submitAndKill(ctx)
			write, writeErr := timeWrite(ctx, c, leader)
			return map[string]time.Duration{"`rc run --detach`": submit, "`rc kill`": kill, apiWrite: write}, errors.Join(err, writeErr)
		}
		r, err := t.observeFlood(ctx, c.PID(leader), floodOf(c, leader, tokens[:flooders]), calls,
			func() (uint64, error) { return c.term(ctx, leader) })
		if err != nil {
			return err
		}
		t.goal("number of elections", r.elections, 0)
		t.goal("leader memory over idle", r.memory, 3)
		if flooders == 1 {
			t.goal("95th percentile of the slower command over idle", max(r.latency["`rc run --detach`"], r.latency["`rc kill`"]), 10)
		}
		return nil
	})
}

const apiWrite = "API write"

func timeWrite(ctx context.Context, s system.Store, member int) (time.Duration, error) {
	begun := time.Now()
	err := s.Write(ctx, member)
	return time.Since(begun), err
}

// floodEtcd floods etcd with reads of all keys. For a fair comparison, it first stores as many keys
// as the rc floods have queued jobs.
func (t *trial) floodEtcd(ctx context.Context) error {
	return withEtcd(ctx, func(e *system.Etcd, leader int) error {
		var writers errgroup.Group
		writers.SetLimit(64)
		for range t.sizes.queued {
			writers.Go(func() error { return e.Write(ctx, leader) })
		}
		if err := writers.Wait(); err != nil {
			return err
		}
		reads := t.poll(func(ctx context.Context, _ int) error { return e.ReadAll(ctx, leader) })
		calls := func(ctx context.Context) (map[string]time.Duration, error) {
			write, err := timeWrite(ctx, e, leader)
			return map[string]time.Duration{apiWrite: write}, err
		}
		_, err := t.observeFlood(ctx, e.PID(leader), reads, calls, func() (uint64, error) { return e.Term(ctx, leader) })
		return err
	})
}

func withEtcd(ctx context.Context, measure func(e *system.Etcd, leader int) error) error {
	if err := system.CheckEtcd(); err != nil {
		return err
	}
	e, err := system.StartEtcd(ctx)
	if err != nil {
		return err
	}
	leader, err := e.Leader(ctx)
	if err == nil {
		err = measure(e, leader)
	}
	return errors.Join(err, e.Close())
}

// floodResult compares measurements during a flood with those of the idle cluster before it.
type floodResult struct {
	elections float64
	memory    float64            // leader's memory use, as a multiple of the idle value
	latency   map[string]float64 // 95th percentile by call, as a multiple of the idle value
}

// latencies are the times of calls in ms, by name.
type latencies map[string][]float64

func (l latencies) add(times map[string]time.Duration) {
	for name, took := range times {
		l[name] = append(l[name], report.MS(took))
	}
}

// observeFlood times another user's calls and reads the leader's memory, first while idle and then during a flood.
func (t *trial) observeFlood(ctx context.Context, leaderPID int, f flood, calls probe, term func() (uint64, error)) (r floodResult, err error) {
	idle, busy := latencies{}, latencies{}
	for range idleSamples {
		times, err := calls(ctx)
		if err := errors.Join(err, clock.Sleep(ctx, samplePause)); err != nil {
			return r, err
		}
		idle.add(times)
	}
	idleMemory, _, err := system.Memory(leaderPID)
	firstTerm, termErr := term()
	if err := errors.Join(err, termErr); err != nil {
		return r, err
	}

	flooding, stop := context.WithTimeout(ctx, t.sizes.load)
	defer stop()
	var group errgroup.Group
	var peakMemory float64
	group.Go(func() error { return f(flooding) })
	group.Go(func() error {
		for clock.Sleep(flooding, samplePause) == nil {
			memory, _, err := system.Memory(leaderPID)
			if err != nil {
				return err
			}
			peakMemory = max(peakMemory, memory)
		}
		return nil
	})
	var failures []error
	for clock.Sleep(flooding, samplePause) == nil {
		times, err := calls(ctx)
		if err != nil {
			failures = append(failures, err)
		}
		busy.add(times)
	}
	if err := errors.Join(group.Wait(), ctx.Err()); err != nil {
		return r, err
	}
	lastTerm, err := term()
	if err != nil {
		return r, err
	}

	r = floodResult{elections: float64(lastTerm - firstTerm), memory: peakMemory / idleMemory, latency: map[string]float64{}}
	t.record("elections", r.elections, "")
	t.recordText("leader memory: idle, peak", report.Number(idleMemory)+" MiB, "+report.Number(peakMemory)+" MiB")
	for _, name := range slices.Sorted(maps.Keys(busy)) {
		before, during := report.Percentile(idle[name], 95), report.Percentile(busy[name], 95)
		r.latency[name] = during / before
		t.recordText(name+", 95th percentile: idle, flood", report.Number(before)+" ms, "+report.Number(during)+" ms")
	}
	t.record("rounds of another user's calls with a failure", float64(len(failures)), "of "+report.Count(len(busy[apiWrite])))
	if len(failures) > 0 {
		t.notes = append(t.notes, fmt.Sprintf("the first failure was: %.300s", failures[0]))
	}
	return r, nil
}
