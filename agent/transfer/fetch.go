package transfer

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"time"

	"rcd/agent/workdir"
	"rcd/client"
	"rcd/internal/files/bundle"
	"rcd/model"
	"rcd/wire"
)

const (
	// FetchTimeout is how long a job may occupy its devices while its download makes no progress.
	// Time without a leader does not count, because no other job could be scheduled then.
	FetchTimeout = 15 * time.Minute
	// leaderGone is the silence after which the agent assumes that there is no leader. It spans
	// several heartbeats.
	leaderGone = 30 * time.Second
)

// FetchError wraps a controller or network error.
type FetchError struct{ error }

func (e FetchError) Unwrap() error { return e.error }

// SourceError means that a job cannot use another job's results. Its text is shown to the user.
type SourceError struct{ error }

// Prepare calls workdir.Dirs.Prepare with b's callbacks set to download from the controllers. It
// returns a FetchError after FetchTimeout, or immediately for client.ErrBundleLost. For a job with
// layers, the error can also be a SourceError or a FaultError, and contains no file names unless
// ctx has ended.
func (m *Manager) Prepare(ctx context.Context, start *wire.StartJob, b workdir.Bundle) (model.Prepared, error) {
	defer m.progress.Delete(start.Job)
	b.Progress = func(now wire.Fetch) { m.progress.Store(start.Job, now) }
	order := directoryOrder{Bundle: b, job: start.Job, layers: start.Workdir != nil && start.Workdir.Layers}
	prepared, err := m.unpackWithRetries(ctx, order)
	if failedAtSource(err) { // the results may have just moved from their host to the controllers
		prepared, err = m.unpackWithRetries(ctx, order)
	}
	if order.lost = lostOwnResults(start, err); order.lost != "" {
		m.log.Warn("a job starts without its results, which no controller has", "job", start.Job)
		prepared, err = m.unpackWithRetries(ctx, order)
	}
	if errors.As(err, new(*workdir.HiddenError)) || errors.As(err, new(*workdir.MissingPathError)) {
		return prepared, SourceError{err}
	}
	if err != nil && ctx.Err() == nil && order.layers {
		m.log.Warn("cannot make the directory of a job", "job", start.Job, "err", err)
		if failed := servedFailure(err); failed != nil {
			return prepared, faultOf(failed)
		}
		if why := sourceFailed(err); why != nil {
			return prepared, SourceError{why}
		}
		err = withoutNames(err)
	}
	return prepared, err
}

// directoryOrder is a workdir.Bundle whose fetch callbacks are unset, because each try binds them
// to a new client.
type directoryOrder struct {
	workdir.Bundle
	job    uint64
	layers bool   // as in wire.DirectoryOrder
	lost   string // as in fetchLayers
}

// unpackWithRetries retries workdir.Dirs.Prepare after temporary download errors.
func (m *Manager) unpackWithRetries(ctx context.Context, order directoryOrder) (model.Prepared, error) {
	progressed, most := time.Now(), int64(0)
	var sourceFailing time.Time // start of the source host's current run of failures
	for logged := false; ; logged = true {
		before := m.Progress(order.job).Bytes
		prepared, fetched, err := m.unpackOnce(ctx, order)
		if !errors.As(err, new(FetchError)) || errors.Is(err, client.ErrBundleLost) || ctx.Err() != nil {
			return prepared, err
		}
		if !logged {
			m.log.Warn("cannot fetch the files of a job; trying again", "job", order.job, "err", err)
		}
		// An uncached bundle is downloaded from the beginning on every try, so only getting further
		// than before counts as progress.
		if fetched > most || m.Progress(order.job).Bytes != before || m.host.LeaderSilence() > leaderGone {
			progressed, most = time.Now(), max(most, fetched)
			sourceFailing = progressed
		}
		if sourceFailing.IsZero() || servedFailure(err) == nil {
			sourceFailing = time.Now()
		}
		if time.Since(progressed) > FetchTimeout || time.Since(sourceFailing) > sourceTimeout {
			return prepared, err
		}
		select {
		case <-time.After(retryPause):
		case <-ctx.Done():
			return prepared, ctx.Err()
		}
	}
}

// unpackOnce makes one try at preparing the directory, and counts the objects that it fetched.
func (m *Manager) unpackOnce(ctx context.Context, order directoryOrder) (model.Prepared, int64, error) {
	controllers, err := m.host.Dial()
	if err != nil {
		return model.Prepared{}, 0, FetchError{err}
	}
	defer controllers.Close()
	var fetched atomic.Int64
	count := func(object []byte, err error) ([]byte, error) {
		if err != nil {
			return nil, FetchError{err}
		}
		fetched.Add(1)
		return object, nil
	}
	b, id := order.Bundle, model.JobID(order.job)
	b.Lost = order.lost != ""
	b.Fetch = func(ctx context.Context, sum bundle.Sum) ([]byte, error) {
		return count(controllers.BundleObject(ctx, id, sum.String()))
	}
	b.FetchResults = func(ctx context.Context, part model.LayerPart, sum bundle.Sum) ([]byte, error) {
		return count(controllers.ResultsObject(ctx, id, part, sum.String()))
	}
	if follower, err := m.host.DialFollower(); err == nil {
		defer follower.Close()
		b.FetchElsewhere = func(ctx context.Context, part model.LayerPart, sum bundle.Sum) ([]byte, error) {
			if part.Bundle == "" {
				return count(follower.BundleObject(ctx, id, sum.String()))
			}
			return count(follower.ResultsObject(ctx, id, part, sum.String()))
		}
	}
	b.ReadServed = func(ctx context.Context, read wire.ServedRead, out io.Writer) error {
		return readServed(ctx, controllers, id, read, out)
	}
	if order.layers {
		b.Layers = func(ctx context.Context) (wire.Layers, error) { return fetchLayers(ctx, controllers, id, order.lost) }
	}
	prepared, err := m.files.Prepare(ctx, b)
	return prepared, fetched.Load(), err
}
