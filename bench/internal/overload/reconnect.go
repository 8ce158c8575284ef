package overload

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"

	"rcd/bench/internal/fleet"
	"rcd/bench/internal/report"
	"rcd/bench/internal/system"
	"rcd/internal/clock"
)

const (
	// starvedDivisor limits each starved controller to 1/starvedDivisor of a core.
	starvedDivisor = 7
	// settle is the time that a new cluster is given to finish its startup work, such as opening
	// the logs of all jobs.
	settle = 15 * time.Second

	hostsBack = "time until all hosts are back"
)

// starvedTransfer moves the leadership between controllers that have little CPU time.
func (t *trial) starvedTransfer(ctx context.Context) error {
	s := shape{devices: t.sizes.starvedHosts * fleet.DevicesOfHost, multiplier: t.options.Multiplier}
	return t.withCluster(ctx, s, func(c *cluster) (err error) {
		if err := clock.Sleep(ctx, min(settle, t.sizes.watch)); err != nil {
			return err
		}
		for member := range system.Members {
			release, limitErr := limitCPU(c.PID(member), starvedDivisor)
			if limitErr != nil {
				return limitErr
			}
			defer func() { err = errors.Join(err, release()) }()
		}
		return t.changeLeader(ctx, c, func(_, follower int) error {
			if _, err := c.Client.TransferLeadership(ctx, c.ID(follower)); err != nil {
				t.notes = append(t.notes, "the transfer reported: "+err.Error())
			}
			return nil
		})
	})
}

// largeFailover kills the leader of a large cluster in which jobs keep finishing.
func (t *trial) largeFailover(ctx context.Context) error {
	s := shape{devices: t.sizes.devices, queued: t.sizes.devices / 2, multiplier: t.options.Multiplier}
	return t.withCluster(ctx, s, func(c *cluster) error {
		if err := c.hosts.FinishJobs(ctx, 10*time.Minute); err != nil {
			return err
		}
		if err := errors.Join(clock.Sleep(ctx, min(settle, t.sizes.watch)), c.separateCores()); err != nil {
			return err
		}
		err := t.changeLeader(ctx, c, func(leader, _ int) error {
			took, err := system.KillAndWrite(ctx, c, leader)
			t.record(nextWrite, report.MS(took), "ms")
			return err
		})
		if err != nil {
			return err
		}
		c.ended, err = c.hosts.StopFinishing(ctx)
		return err
	})
}

// changeLeader calls change, and records how the hosts return and whether further elections follow.
func (t *trial) changeLeader(ctx context.Context, c *cluster, change func(leader, follower int) error) error {
	leader, err := c.leader(ctx)
	if err != nil {
		return err
	}
	follower := (leader + 1) % system.Members
	firstTerm, err := c.term(ctx, follower)
	if err != nil {
		return err
	}
	hostsCPU, begun := meterCPU(c.hostsPID), time.Now()
	r, err := c.timeReconnect(ctx, t.sizes.watch, func() error { return change(leader, follower) })
	if err := errors.Join(err, clock.Sleep(ctx, time.Until(begun.Add(t.sizes.watch)))); err != nil {
		return err
	}
	cpu, cpuErr := hostsCPU()
	after, totalsErr := c.hosts.Totals(ctx)
	lastTerm, err := c.term(ctx, follower)
	if err := errors.Join(cpuErr, totalsErr, err); err != nil {
		return err
	}
	further := float64(lastTerm) - float64(firstTerm) - 1
	if further < 0 {
		return errors.New("the leader did not change")
	}
	t.record("further elections", further, "")
	if r.back {
		t.record(hostsBack, r.took.Seconds(), "s")
	} else {
		t.recordText(hostsBack, "over "+report.Number(r.took.Seconds())+" s")
	}
	t.record("connections that the hosts opened", float64(after.Dials-r.before.Dials), "")
	t.record("CPU of the simulated hosts", cpu, "%")
	t.goal("number of further elections", further, 0)
	t.goal(hostsBack+", in seconds,", r.took.Seconds(), holdoff.Seconds())
	return nil
}

type reconnect struct {
	before fleet.Totals
	took   time.Duration
	back   bool // whether all hosts reconnected; if not, took is the time limit
}

// timeReconnect calls change, and measures the time until a leader has admitted every host again.
func (c *cluster) timeReconnect(ctx context.Context, limit time.Duration, change func() error) (r reconnect, err error) {
	if r.before, err = c.hosts.Totals(ctx); err != nil {
		return r, err
	}
	begun := time.Now()
	var group errgroup.Group
	group.Go(change)
	r.back, err = c.hosts.AwaitReconnect(ctx, r.before, limit)
	r.took = time.Since(begun)
	return r, errors.Join(err, group.Wait())
}

// smallFailover repeatedly kills the leader of a small, idle cluster.
func (t *trial) smallFailover(ctx context.Context) error {
	return t.withCluster(ctx, shape{devices: floodDevices}, func(c *cluster) error {
		var writes, hosts []float64
		for range t.sizes.failovers {
			leader, err := c.Leader(ctx)
			if err != nil {
				return err
			}
			// The hosts need a moment to reopen their connections to the followers, on which they
			// learn of a new leader.
			if err := errors.Join(system.ConnectToFollowers(ctx, c, leader), clock.Sleep(ctx, 3*time.Second)); err != nil {
				return err
			}
			r, err := c.timeReconnect(ctx, holdoff, func() error {
				took, err := system.KillAndWrite(ctx, c, leader)
				writes = append(writes, report.MS(took))
				return err
			})
			if err := errors.Join(err, system.Kill(ctx, c, leader), c.Restart(leader)); err != nil {
				return err
			}
			hosts = append(hosts, report.MS(r.took))
		}
		t.record(nextWrite, report.Median(writes), "ms")
		t.record(hostsBack, report.Median(hosts), "ms")
		return nil
	})
}
