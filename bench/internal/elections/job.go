package elections

import (
	"context"
	"errors"
	"fmt"
	"os"

	"rcd/bench/internal/system"
	"rcd/client"
	"rcd/internal/testing/sandbox"
	"rcd/wire"
)

// job occupies the cluster's only GPU throughout a trial. Each test write submits another job,
// which therefore stays queued.
type job struct {
	rc        *system.RC
	id, lease string
}

// jobScript runs until the file $1 exists.
const jobScript = `until [ -e "$1" ]; do sleep 0.2; done`

func (j *job) stopFile() string { return j.rc.Site().Path("stop") }

// startJob submits the job, and waits until it is running.
func startJob(ctx context.Context, rc *system.RC) (*job, error) {
	j := &job{rc: rc}
	submitted, err := rc.Client.Submit(ctx, client.SubmitOptions{
		Selector: system.Selector, Command: []string{"sh", "-c", jobScript, "sh", j.stopFile()},
	})
	if err != nil {
		return nil, fmt.Errorf("submit the job: %w", err)
	}
	j.id = submitted.ID
	return j, sandbox.Until(ctx, "the job to start", func(ctx context.Context) error {
		now, err := rc.Client.Job(ctx, j.id)
		if err != nil {
			return err
		}
		if now.State != "running" {
			return fmt.Errorf("it is %s", now.State)
		}
		j.lease = now.Lease
		return nil
	})
}

// awaitContact waits until the job's host is connected, and checks that the job is still running.
func (j *job) awaitContact(ctx context.Context) error {
	return j.await(ctx, "the job's host to reconnect", "running", func(now *wire.Job) bool { return !now.NoContact })
}

// finish lets the job exit, and checks that it succeeds. The controllers accept the exit status
// only if the host still holds the lease.
func (j *job) finish(ctx context.Context) error {
	if err := os.WriteFile(j.stopFile(), nil, 0o600); err != nil {
		return err
	}
	return j.await(ctx, "the job to finish", "succeeded", func(now *wire.Job) bool { return now.State != "running" })
}

// await waits until done is true. The job must then be in the given state, with its first lease.
func (j *job) await(ctx context.Context, what, state string, done func(*wire.Job) bool) error {
	var now *wire.Job
	err := sandbox.Until(ctx, what, func(ctx context.Context) (err error) {
		now, err = j.rc.Client.Job(ctx, j.id)
		if err == nil && !done(now) {
			return errors.New("the job is still " + now.State)
		}
		return err
	})
	if err != nil {
		return err
	}
	if now.State != state || now.Lease != j.lease {
		return fmt.Errorf("the job lost its lease: it is %s with lease %q, want %s with lease %q", now.State, now.Lease, state, j.lease)
	}
	return nil
}
