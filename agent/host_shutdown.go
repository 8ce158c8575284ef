package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"rcd/agent/config"
	"rcd/agent/proc"
	"rcd/agent/shim"
	"rcd/internal/clock"
	"rcd/model"
	"rcd/wire"
)

const (
	// shutdownLeaderWait is how long a shutdown waits for a leader: enough for an election.
	shutdownLeaderWait = 5 * time.Second
	// shutdownSlack is the time for SIGKILL, the checks of the devices and the report of the results.
	shutdownSlack = proc.ExitWait + time.Minute
	// shutdownUploads is the time to store results. The sum stays below the 30 minutes after which systemd
	// forces a shutdown.
	shutdownUploads = 10 * time.Minute
	// shutdownPoll is how often a shutdown requests the jobs that are left.
	shutdownPoll = 500 * time.Millisecond
)

// ShutdownOptions describe how the jobs of a host are stopped.
type ShutdownOptions struct {
	Logger *slog.Logger
	// Begin, if set, is called first, with the longest time that ShutDown takes.
	Begin func(limit time.Duration)
	// Detach, if set, is called when a running agent has reported all results, or cannot report them. It
	// should stop the agent, so that the leader sends it no further job.
	Detach func()

	leaderWait time.Duration // for tests; 0: shutdownLeaderWait
}

// ShutDown stops the jobs of a host that is shutting down, with the origin host, and returns when
// they have ended. If an agent runs and reaches a leader, the host is drained until the next agent
// starts, the outcomes are reported, and the results that the leader wants are stored. Otherwise they
// stay on disk for the next agent. The error is as for Drain.
func ShutDown(ctx context.Context, config config.Config, o ShutdownOptions) error {
	// A job has one grace period after its grace signal, and one after SIGTERM. A stop by the leader is longer.
	limit := 2*longestGrace(config.DataDir) + model.MaxStopGrace + shutdownSlack + shutdownUploads
	if o.Begin != nil {
		o.Begin(limit)
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if err := stopThroughAgent(ctx, config.DataDir, o); err != nil && !errors.Is(err, errNoAgent) {
		o.Logger.Warn("the results of the jobs will be reported after the boot", "err", err)
	}
	if o.Detach != nil {
		o.Detach()
	}
	return killJobs(ctx, config.DataDir, shim.KillShutdown, o.Logger)
}

// longestGrace returns the longest grace period of the jobs on the host. Each has that of its start.
func longestGrace(dataDir string) time.Duration {
	longest := shim.DefaultGrace
	running, _ := shims(dataDir) // killJobs reports the error
	for dir := range running {
		if spec, err := shim.Load(dir); err == nil {
			longest = max(longest, spec.Grace)
		}
	}
	return longest
}

// stopThroughAgent returns when the running agent has had no job at two requests in a row. The time in
// between is for orders that are on their way, and for the readers of the last output.
func stopThroughAgent(ctx context.Context, dataDir string, o ShutdownOptions) error {
	request := controlRequest{Do: doShutdown, WaitMS: shutdownLeaderWait.Milliseconds()}
	if o.leaderWait != 0 {
		request.WaitMS = o.leaderWait.Milliseconds()
	}
	for wasEmpty := false; ; {
		answer, err := ask(ctx, dataDir, request)
		if err != nil {
			return err
		}
		empty := len(answer.Jobs) == 0
		if empty && wasEmpty {
			return nil
		}
		wasEmpty = empty
		if err := clock.Sleep(ctx, shutdownPoll); err != nil {
			return fmt.Errorf("wait for %v: %w", answer.Jobs, err)
		}
	}
}

// shutDown drains the host until the next agent starts, and kills the jobs that the leader does not stop. It
// returns those whose outcome or results the leader still lacks. Without the drain it kills none: the leader
// would place the next job on each device that becomes free.
func (a *agent) shutDown(r controlRequest) (left []string, err error) {
	wait := time.Duration(r.WaitMS) * time.Millisecond
	ctx, cancel := context.WithTimeout(a.ctx, wait)
	defer cancel()
	ack, err := a.leader.Drain(ctx, wire.HostDrain{Shutdown: true, Reason: "the host is shutting down"})
	if err != nil {
		return nil, fmt.Errorf("no leader has drained the host within %s", model.FormatDuration(wait))
	}
	if ack.Code != "" {
		return nil, errors.New(ack.Message)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, j := range a.jobs {
		if shim.KillShutdown.Replaces(j.killing) && !slices.Contains(ack.Stopping, j.job) {
			a.kill(j, shim.KillShutdown)
		}
		left = append(left, model.JobID(j.job))
	}
	for _, job := range ack.Storing {
		left = append(left, model.JobID(job))
	}
	return left, nil
}
