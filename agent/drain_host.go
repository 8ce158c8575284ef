package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"rcd/agent/config"
	"rcd/model"
	"rcd/wire"
)

// ErrNotDrained means that a host still has jobs after a drain.
var ErrNotDrained = errors.New("the host still has jobs")

// drainPoll is how often a drain requests the list of jobs on the host.
const drainPoll = time.Second

// DrainOptions describe a drain.
type DrainOptions struct {
	Off        bool   // cancel the drain
	Kill       bool   // kill the jobs instead of waiting for them
	Reason     string // for rc devices
	By         string // login name of the person who asks, for rc audit
	LeaderWait time.Duration
	Logger     *slog.Logger
	Progress   func(line string) // for display
}

// DrainHost requests a drain of a host through the agent that runs there, so that the leader places
// no new jobs, and returns when no job is left. If ctx ends first, the host stays drained and the
// error is ErrNotDrained with the names of the jobs. Without a running agent DrainHost kills the
// jobs if o.Kill is set; the host is not drained.
func DrainHost(ctx context.Context, config config.Config, o DrainOptions) (Status, error) {
	reported, last := "", offlineStatus(config)
	request := controlRequest{Do: doDrain, Off: o.Off, Kill: o.Kill, Reason: o.Reason, By: o.By, WaitMS: o.LeaderWait.Milliseconds()}
	for {
		answer, err := ask(ctx, config.DataDir, request)
		left := strings.Join(answer.Jobs, ", ")
		if answer.Status != nil {
			last = *answer.Status
		}
		switch {
		case errors.Is(err, errNoAgent):
			return drainOffline(ctx, config, o)
		case ctx.Err() != nil:
			return last, notDrained(ctx, reported)
		case err != nil:
			return last, err
		case left == "" || o.Off:
			return last, nil
		case left != reported:
			o.Progress("waiting for " + left)
			reported = left
		}
		request.Watch = true // another operator may cancel the drain
		select {
		case <-time.After(drainPoll):
		case <-ctx.Done():
			return last, notDrained(ctx, left)
		}
	}
}

func notDrained(ctx context.Context, left string) error {
	why := "interrupted"
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		why = "timed out"
	}
	if left == "" {
		return fmt.Errorf("%w: %s before a leader responded; rc devices shows whether the host is drained", ErrNotDrained, why)
	}
	return fmt.Errorf("%w: %s; remaining jobs: %s; the host stays drained; use --kill to kill them, or --cancel to cancel the drain", ErrNotDrained, why, left)
}

// drainOffline kills the jobs of a host without an agent, if o.Kill is set.
func drainOffline(ctx context.Context, config config.Config, o DrainOptions) (Status, error) {
	status, err := StatusOf(ctx, config)
	if err != nil {
		return status, err
	}
	verb := "drain"
	if o.Off {
		verb = "undrain"
	}
	text := fmt.Sprintf("no agent is running on this host, so no job can start here; to change the drain on the controllers, use: rc %s %s", verb, config.Host)
	if !o.Kill {
		return status, errors.New(text)
	}
	if err := Drain(ctx, config.DataDir, o.Logger); err != nil {
		return status, err
	}
	o.Progress(text)
	return offlineStatus(config), nil
}

// drain requests from the leader to drain this host, or to cancel the drain, and returns the
// remaining jobs.
func (a *agent) drain(r controlRequest) (left []string, err error) {
	wait := time.Duration(r.WaitMS) * time.Millisecond
	ctx, cancel := context.WithTimeout(a.ctx, wait)
	defer cancel()
	ack, err := a.leader.Drain(ctx, wire.HostDrain{Off: r.Off, Kill: r.Kill, Reason: r.Reason, By: r.By, Watch: r.Watch})
	if err != nil {
		return nil, fmt.Errorf("no leader responded within %s, so the request may be carried out later; check the controllers with rc raft status, then try again", model.FormatDuration(wait))
	}
	if ack.Code != "" {
		return nil, errors.New(ack.Message)
	}
	for _, job := range ack.Jobs {
		left = append(left, model.JobID(job))
	}
	return left, nil
}
