package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"rcd/agent/config"
	"rcd/agent/internal/workdir"
	"rcd/client"
	"rcd/internal/bundle"
	"rcd/model"
	"rcd/wire"
)

// The bundle of a job is fetched before the fence is raised. So the job is reported as starting and can
// be killed, and after a restart of the agent the leader orders it again.

const (
	// fetchTimeout ends a job that holds its devices and receives no part of its files. Time without a
	// leader does not count, because no other job could get the devices.
	fetchTimeout = 15 * time.Minute
	// fetchRetry is how long one list of controllers is tried, and fetchPause the time until the next.
	fetchRetry = 10 * time.Second
	fetchPause = time.Second
	// leaderGone is the silence after which the agent has no leader: several heartbeats.
	leaderGone = 30 * time.Second
	// maxAddresses is the limit of package client.
	maxAddresses = 32
)

// objectSource is the part of client.Client that fetches bundles.
type objectSource interface {
	BundleObject(ctx context.Context, jobID, sum string) ([]byte, error)
	Close()
}

// dialControllers returns a client for the controllers that are known now.
func (a *agent) dialControllers() (objectSource, error) {
	addresses := slices.Clone(a.config.Controllers)
	for _, c := range a.state.Cluster().Controllers {
		if !slices.Contains(addresses, c.Addr) {
			addresses = append(addresses, c.Addr)
		}
	}
	// Hosts begin at different controllers, so that they share the work.
	first := int(bundle.SumOf([]byte(a.config.Host))[0]) % max(len(addresses), 1)
	addresses = slices.Concat(addresses[first:], addresses[:first])
	if len(addresses) == 0 { // the client would use its default
		return nil, errors.New("no controller is known")
	}
	return client.New(client.Options{
		Controllers: addresses[:min(len(addresses), maxAddresses)], Pin: *a.pin.Load(), Token: a.config.Token, Dial: a.deps.Dial,
		RetryTimeout: fetchRetry, LongRetryTimeout: fetchRetry,
	})
}

// fetchError is an error of a controller, or of the way to it.
type fetchError struct{ error }

func (e fetchError) Unwrap() error { return e.error }

// unpackBundle makes the directory of a job with a bundle.
func (a *agent) unpackBundle(j *job, start *wire.StartJob, as config.Account) error {
	if start.Bundle == nil {
		return nil
	}
	defer func() {
		if start.Retries > start.Attempt {
			a.wakeFiles() // syncs the files for the next attempt
		} else {
			a.janitor.wake()
		}
		a.mu.Lock()
		defer a.mu.Unlock()
		j.unpacking = false
		a.notify()
	}()
	id, err := bundle.ParseSum(start.Bundle.ID)
	if err != nil {
		return cannotStart(err, model.OriginJob)
	}
	ctx, cancel := a.contextOf(j)
	defer cancel()
	err = a.unpackWithRetries(ctx, workdir.Bundle{
		Job: a.workdirOf(start, as), Generation: a.state.Cluster().Generation,
		Attempt: start.Attempt, Retries: start.Retries > start.Attempt, Owner: start.Owner, ID: id,
	})
	switch {
	case err == nil:
		return nil
	case ctx.Err() != nil:
	case errors.Is(err, client.ErrBundleLost):
		return cannotStart(errors.New("the files of the job are lost: no controller has them, and backups do not contain files; submit the job again"), model.OriginJob)
	case errors.As(err, new(fetchError)):
		j.onlyThisJob = true
		return cannotStart(fmt.Errorf("the host has received none of the job's files for %.0f minutes: %s; check rc status, then submit the job again", fetchTimeout.Minutes(), brief(err.Error())), model.OriginHost)
	case errors.Is(err, bundle.ErrInvalid), errors.Is(err, fs.ErrExist), errors.Is(err, syscall.ENAMETOOLONG), errors.Is(err, syscall.EILSEQ), errors.Is(err, syscall.EINVAL):
		return cannotStart(fmt.Errorf("the host cannot create the files of the job: %s; rename or exclude the file, and submit the job again", brief(err.Error())), model.OriginJob)
	}
	return a.filesFailed(j, err)
}

// unpackWithRetries repeats workdir.Dirs.Unpack while the controllers may still deliver the bundle.
func (a *agent) unpackWithRetries(ctx context.Context, b workdir.Bundle) error {
	deadline, most := time.Now().Add(fetchTimeout), int64(0)
	for logged := false; ; logged = true {
		fetched, err := a.unpackOnce(ctx, b)
		if !errors.As(err, new(fetchError)) || errors.Is(err, client.ErrBundleLost) || ctx.Err() != nil {
			return err
		}
		if !logged {
			a.log.Warn("cannot fetch the files of a job; trying again", "job", b.Number, "err", err)
		}
		// A bundle that is not cached is fetched from its start each time, which is no progress.
		if fetched > most || time.Since(time.Unix(0, a.leaderContact.Load())) > leaderGone {
			deadline, most = time.Now().Add(fetchTimeout), max(most, fetched)
		}
		if time.Now().After(deadline) {
			return err
		}
		select {
		case <-time.After(fetchPause):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// unpackOnce returns the number of objects that it has fetched.
func (a *agent) unpackOnce(ctx context.Context, b workdir.Bundle) (int64, error) {
	controllers, err := a.objects()
	if err != nil {
		return 0, fetchError{err}
	}
	defer controllers.Close()
	var fetched atomic.Int64
	b.Fetch = func(ctx context.Context, sum bundle.Sum) ([]byte, error) {
		object, err := controllers.BundleObject(ctx, model.JobID(b.Number), sum.String())
		if err != nil {
			return nil, fetchError{err}
		}
		fetched.Add(1)
		return object, nil
	}
	err = a.files.Unpack(ctx, b)
	return fetched.Load(), err
}
