package runner

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/clock"
	"rcd/internal/net/overload"
	"rcd/model"
	"rcd/wire"
)

// hostsOfJob returns the hosts in the order of their ranks. A job on one host needs no controller for that.
func hostsOfJob(ctx context.Context, host variables) (hosts []string, err error) {
	if host.number("NNODES") <= 1 {
		return []string{(&wire.Job{DeviceID: host["RC_DEVICE"]}).Host()}, nil
	}
	api, err := client.ConnectAsJob()
	if err != nil {
		return nil, err
	}
	for {
		view, err := api.JobView(ctx, host["RC_JOB_ID"])
		if err == nil {
			for _, rank := range view.Ranks {
				hosts = append(hosts, rank.Host())
			}
			return hosts, nil
		}
		if failure.CodeOf(err) != failure.ExitUnreachable || clock.Sleep(ctx, time.Second) != nil {
			return nil, fmt.Errorf("read the hosts of the job: %w", err)
		}
	}
}

// limitTimeout is how long the request for the time limit may delay a script.
const limitTimeout = 3 * time.Second

// timeLimit returns the time limit of a job, or 0. Only the controllers know it, because it can come from the device,
// or change in the queue.
func timeLimit(ctx context.Context, id string) (limit time.Duration, known bool) {
	api, err := client.ConnectAsJob()
	if err != nil {
		return 0, false
	}
	defer api.Close()
	ctx, cancel := overload.WithTimeout(ctx, limitTimeout)
	defer cancel()
	view, err := api.JobView(ctx, id)
	if err != nil {
		return 0, false
	}
	return time.Duration(view.Job.MaxRuntimeSeconds) * time.Second, true
}

// keepLease is the program of each host but the first. It keeps the lease for srun until the script has ended.
func keepLease(ctx context.Context, host variables, container bool) error {
	terminated := make(chan os.Signal, 1)
	if container { // its tasks would end with this process, without their grace time
		signal.Notify(terminated, syscall.SIGTERM)
	}
	own, _ := model.ParseJobID(host["RC_JOB_ID"])
	if succeeded, err := awaitScript(ctx, model.JobID(own-uint64(host.number("NODE_RANK")))); succeeded || err != nil {
		return err
	}
	// This rank is about to be killed or stopped. An exit before that would be a success, which prevents a retry.
	for stopped := false; !stopped; {
		stopped = isStop(readCause(host[model.StopFileEnv]))
		select {
		case <-terminated:
			return nil
		case <-time.After(stopFilePause): // for the grace signal, which follows the text
		}
	}
	return nil
}

// awaitScript waits until the attempt of rank 0 has ended. It outlasts each failure of the controllers, as the
// script does.
func awaitScript(ctx context.Context, job string) (succeeded bool, err error) {
	api, err := client.ConnectAsJob()
	if err != nil {
		return false, err
	}
	for since := (client.Since{}); ; {
		view, index, err := api.JobViewSince(ctx, job, since)
		if err == nil {
			// view.Job has the state of all ranks together.
			if first := &view.Ranks[0]; client.Terminal(first) || first.State == model.JobQueued.String() {
				return first.State == model.JobSucceeded.String(), nil
			}
		} else if clock.Sleep(ctx, time.Second) != nil {
			return false, ctx.Err()
		}
		since.Index = index
	}
}
