package overload

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"rcd/bench/internal/fleet"
	"rcd/bench/internal/system"
	"rcd/client"
	"rcd/internal/testing/sandbox"
	"rcd/wire"
)

const (
	// users is the number of users who own the jobs that keep the devices busy.
	users = 10
	// heldDevice is the one real device. It is held, so jobs that are pinned to it stay queued.
	heldDevice = "dev:gpu0"
	// holdoff is the default of holdoff_ms.
	holdoff = 30 * time.Second
)

// cluster contains three controllers and simulated hosts, all of whose devices run a job.
type cluster struct {
	*system.RC
	hosts    *fleet.Remote
	hostsPID int
	arrays   []string // IDs of the arrays that keep the devices busy
	ended    int      // jobs that the hosts have ended
}

// shape describes a cluster.
type shape struct {
	devices, queued int
	multiplier      float64 // value of --raft-multiplier; 0 keeps the default
}

// withCluster starts a cluster, calls measure, and checks that no lease was lost and no job started twice.
func (t *trial) withCluster(ctx context.Context, s shape, measure func(*cluster) error) (err error) {
	t.log("starting the cluster")
	rc, err := system.StartRC(ctx, t.programs, 1)
	if err != nil {
		return err
	}
	rc.WriteDevice = heldDevice // only the arrays may run on the simulated hosts, because verify counts them
	c := &cluster{RC: rc}
	defer func() { err = errors.Join(err, t.keepLogs(c), c.close()) }()
	if _, err := c.Client.Hold(ctx, client.HoldOptions{DeviceID: heldDevice, Reason: "bench", TTL: time.Hour}); err != nil {
		return err
	}
	if s.multiplier != 0 && s.multiplier != 1 {
		c.Setenv("RCD_RAFT_MULTIPLIER", fmt.Sprint(s.multiplier))
		if err := c.restartAll(ctx); err != nil {
			return err
		}
	}
	if err := c.fill(ctx, filepath.Join(t.programs, "simhosts"), s); err != nil {
		return err
	}
	t.log("measuring")
	if err := measure(c); err != nil {
		return err
	}
	return c.verify(ctx)
}

// fill starts the simulated hosts, and waits until each of their devices runs a job.
func (c *cluster) fill(ctx context.Context, simhosts string, s shape) error {
	socket := c.Site().Path("simhosts.sock")
	server, err := c.Site().Start(c.Site().Env, simhosts, socket)
	if err != nil {
		return fmt.Errorf("%w; build the programs with scripts/build-bench", err)
	}
	c.hostsPID = server.Pid
	err = sandbox.Until(ctx, "the simulated hosts", func(context.Context) (err error) {
		c.hosts, err = fleet.Dial(socket)
		return err
	})
	if err != nil {
		return err
	}
	if _, err := c.Leader(ctx); err != nil {
		return err
	}
	if err := c.hosts.Connect(ctx, c.Access(), s.devices); err != nil {
		return err
	}
	if c.arrays, err = c.SubmitSweeps(ctx, users, s.devices+s.queued); err != nil {
		return err
	}
	return sandbox.Until(ctx, "a job on each device", func(ctx context.Context) error {
		totals, err := c.hosts.Totals(ctx)
		if err == nil && totals.Running != s.devices {
			err = fmt.Errorf("%d run", totals.Running)
		}
		return err
	})
}

// verify waits until the controllers' job counts match those of the hosts. A lost lease shows up as
// a job that did not succeed, although the hosts end every job successfully. A job that started
// twice shows up as more starts than jobs.
func (c *cluster) verify(ctx context.Context) error {
	return sandbox.Until(ctx, "the controllers and the hosts to agree", func(ctx context.Context) error {
		var succeeded, running, failed int
		for _, id := range c.arrays {
			array, err := c.Client.Array(ctx, id)
			if err != nil {
				return err
			}
			succeeded += array.Succeeded
			running += array.Running
			failed += array.Failed + array.Cancelled
		}
		totals, err := c.hosts.Totals(ctx)
		if err != nil {
			return err
		}
		if failed > 0 || succeeded != c.ended || running != totals.Running || totals.Starts != succeeded+running {
			return fmt.Errorf("the hosts started %d jobs, ended %d and run %d; the controllers have %d succeeded, %d running and %d failed",
				totals.Starts, c.ended, totals.Running, succeeded, running, failed)
		}
		return nil
	})
}

func (t *trial) keepLogs(c *cluster) error {
	if t.options.Logs == "" {
		return nil
	}
	dir := filepath.Join(t.options.Logs, time.Now().Format("150405-")+strings.ReplaceAll(t.column, " ", "-"))
	return system.KeepLogs(c, dir)
}

func (c *cluster) close() (err error) {
	if c.hosts != nil {
		err = c.hosts.Close()
	}
	return errors.Join(err, c.Close())
}

// restartAll kills all controllers and starts them again. It does not wait until they are ready.
func (c *cluster) restartAll(ctx context.Context) error {
	if err := system.KillAll(ctx, c); err != nil {
		return err
	}
	for member := range system.Members {
		if err := c.Restart(member); err != nil {
			return err
		}
	}
	return nil
}

// raftStatus returns the state of one controller, without retries.
func (c *cluster) raftStatus(ctx context.Context, member int) (status wire.RaftStatus, err error) {
	var body bytes.Buffer
	if err = c.Get(ctx, member, "", "/v1/raft/status", &body); err == nil {
		err = json.Unmarshal(body.Bytes(), &status)
	}
	return status, err
}

// term returns the Raft term of a controller, as soon as it responds.
func (c *cluster) term(ctx context.Context, member int) (term uint64, err error) {
	err = sandbox.Until(ctx, "the term of "+c.ID(member), func(ctx context.Context) error {
		status, err := c.raftStatus(ctx, member)
		term = status.Term
		return err
	})
	return term, err
}

// leader returns the index of the current leader. Unlike RC.Leader, it does not wait until all
// controllers have applied the same entries, so it also works under load.
func (c *cluster) leader(ctx context.Context) (leader int, err error) {
	err = sandbox.Until(ctx, "a leader", func(ctx context.Context) error {
		for leader = range system.Members {
			if status, err := c.raftStatus(ctx, leader); err == nil && status.State == "leader" {
				return nil
			}
		}
		return errors.New("no controller leads")
	})
	return leader, err
}

// submitAndKill times rc run --detach and rc kill for a job that stays queued.
func (c *cluster) submitAndKill(ctx context.Context) (submit, kill time.Duration, err error) {
	begun := time.Now()
	id, err := c.Site().Run(ctx, c.Command("run", "-d", heldDevice, "-n", "--detach", "--", "true")...)
	submit = time.Since(begun)
	if err != nil {
		return submit, 0, err
	}
	begun = time.Now()
	_, err = c.Site().Run(ctx, c.Command("kill", strings.TrimSpace(id))...)
	return submit, time.Since(begun), err
}
