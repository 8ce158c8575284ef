package overload

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"rcd/bench/internal/report"
	"rcd/bench/internal/system"
	"rcd/client"
	"rcd/internal/clock"
	"rcd/internal/testing/sandbox"
	"rcd/model"
)

const (
	// historyParts is the number of batches in which the jobs of the history are submitted. They
	// would not all fit in the queue at once.
	historyParts = 3
	// historyJob is the duration of each job. It is so short that the controllers, not the jobs,
	// are the bottleneck.
	historyJob   = 500 * time.Millisecond
	historyLimit = 15 * time.Minute
	// readyLimit ends the wait for a restarted controller.
	readyLimit = 5 * time.Minute
	readyPoll  = 50 * time.Millisecond
	// etcdFailovers is the number of samples of etcd's failover time.
	etcdFailovers = 5
)

// restart compares two controller restarts: one just after many jobs have run, and one from a fresh
// snapshot.
func (t *trial) restart(ctx context.Context) error {
	return t.withCluster(ctx, shape{devices: t.sizes.devices / 5}, func(c *cluster) error {
		begun := time.Now()
		if err := c.runJobs(ctx, t.sizes.history); err != nil {
			return err
		}
		t.record("jobs finished before the restart", float64(c.ended), "")
		t.record("their rate", float64(c.ended)/time.Since(begun).Seconds(), "/s")
		afterJobs, err := t.timeRestart(ctx, c, "just after the jobs")
		if err != nil {
			return err
		}
		for member := range system.Members {
			if _, err := c.Client.Snapshot(ctx, c.ID(member)); err != nil {
				return err
			}
		}
		fromSnapshot, err := t.timeRestart(ctx, c, "from a fresh snapshot")
		if err != nil {
			return err
		}
		t.goal("CPU time over that of a start from a fresh snapshot", afterJobs.Seconds()/fromSnapshot.Seconds(), 3)
		return nil
	})
}

// runJobs finishes jobs as fast as the controllers allow, until this many more have started.
func (c *cluster) runJobs(ctx context.Context, jobs int) error {
	totals, err := c.hosts.Totals(ctx)
	if err := errors.Join(err, c.hosts.FinishJobs(ctx, historyJob)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, historyLimit)
	defer cancel()
	for range historyParts {
		arrays, err := c.SubmitSweeps(ctx, users, jobs/historyParts)
		if err != nil {
			return err
		}
		c.arrays = append(c.arrays, arrays...)
		for goal := totals.Starts + jobs/historyParts; totals.Starts < goal; {
			if err := clock.Sleep(ctx, historyJob); err != nil {
				return fmt.Errorf("%d jobs have started: %w", totals.Starts, err)
			}
			if totals, err = c.hosts.Totals(ctx); err != nil {
				return err
			}
		}
	}
	c.ended, err = c.hosts.StopFinishing(ctx)
	return err
}

// timeRestart kills and restarts all controllers. It reads each controller's CPU time as soon as
// that controller is ready, and returns the maximum.
func (t *trial) timeRestart(ctx context.Context, c *cluster, when string) (time.Duration, error) {
	if err := c.restartAll(ctx); err != nil {
		return 0, err
	}
	begun := time.Now()
	ctx, cancel := context.WithTimeout(ctx, readyLimit)
	defer cancel()
	var used [system.Members]time.Duration
	var group errgroup.Group
	for member := range system.Members {
		group.Go(func() (err error) {
			for c.Get(ctx, member, "", "/readyz", io.Discard) != nil {
				if err := clock.Sleep(ctx, readyPoll); err != nil {
					return fmt.Errorf("wait until %s is ready: %w", c.ID(member), err)
				}
			}
			used[member], err = system.CPU(c.PID(member))
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return 0, err
	}
	most := slices.Max(used[:])
	t.record("CPU time until ready, "+when, most.Seconds(), "s")
	t.record("elapsed time until ready, "+when, time.Since(begun).Seconds(), "s")
	return most, nil
}

// failoverDuringReplay kills the leader while its preferred successor, the follower with the lowest
// ID, is still applying expensive log entries.
func (t *trial) failoverDuringReplay(ctx context.Context) error {
	const replaying, leader = 0, system.Members - 1
	return t.withCluster(ctx, shape{devices: floodDevices}, func(c *cluster) error {
		if _, err := c.Client.TransferLeadership(ctx, c.ID(leader)); err != nil {
			return err
		}
		arrays, err := c.SubmitSweeps(ctx, 1, model.MaxMembers)
		if err != nil {
			return err
		}
		if err := system.Kill(ctx, c, replaying); err != nil {
			return err
		}
		for i := range t.sizes.changes {
			if _, err := c.Client.ChangeArray(ctx, arrays[0], client.ChangeOptions{Submitter: "user0", Priority: new(i%2 - 1)}); err != nil {
				return err
			}
		}
		last, err := c.raftStatus(ctx, leader)
		if err := errors.Join(err, c.Restart(replaying)); err != nil {
			return err
		}
		var left uint64
		err = sandbox.Until(ctx, "the follower to store the entries", func(ctx context.Context) error {
			status, err := c.raftStatus(ctx, replaying)
			if err == nil && status.LastLog < last.Commit {
				err = fmt.Errorf("it has %d of %d", status.LastLog, last.Commit)
			}
			left = last.Commit - min(status.FSMIndex, last.Commit)
			return err
		})
		if err != nil {
			return err
		}
		took, err := system.KillAndWrite(ctx, c, leader)
		if err != nil {
			return err
		}
		t.record("entries left to replay", float64(left), "")
		t.record(nextWrite, report.MS(took), "ms")
		if t.etcdFailover != 0 {
			t.goal("time to the next write over that of etcd's ordinary failover", took.Seconds()/t.etcdFailover.Seconds(), 2)
		}
		return nil
	})
}

const nextWrite = "time to the next write"

// failoverOfEtcd measures the failover of an idle etcd cluster.
func (t *trial) failoverOfEtcd(ctx context.Context) error {
	return withEtcd(ctx, func(e *system.Etcd, leader int) error {
		var times []float64
		for range min(etcdFailovers, t.sizes.failovers) {
			if err := system.ConnectToFollowers(ctx, e, leader); err != nil {
				return err
			}
			took, err := system.KillAndWrite(ctx, e, leader)
			if err := errors.Join(err, e.Restart(leader)); err != nil {
				return err
			}
			times = append(times, report.MS(took))
			if leader, err = e.Leader(ctx); err != nil {
				return err
			}
		}
		t.record(nextWrite, report.Median(times), "ms")
		t.etcdFailover = time.Duration(report.Median(times) * float64(time.Millisecond))
		return nil
	})
}
