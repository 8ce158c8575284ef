package transfer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"rcd/agent/workdir"
	"rcd/client"
	"rcd/model"
	"rcd/relay"
	"rcd/wire"
)

const (
	// sourceTimeout is how long a download from another host may keep failing. It is long enough
	// for that host's agent to restart. Time without a leader does not count.
	sourceTimeout = time.Minute
	// servedRecord is the size of a stream record, large enough that package relay sends it without
	// batching.
	servedRecord = 128 << 10
)

// errStalled means that the source host is connected but sends no data, for example because its
// disk hangs.
var errStalled = errors.New("the source sends no data")

// FaultError means that another host failed to serve files that a job needs. Its text is shown to
// the user.
type FaultError struct {
	model.FetchFault
	host string
}

func (e FaultError) Error() string {
	return fmt.Sprintf("the results of %s could not be fetched from %s, because %s", model.JobID(e.Job), e.host, e.Cause.Text())
}

// servedFailure returns the failed download from another host that err wraps, or nil.
func servedFailure(err error) *workdir.SourceError {
	if failed, ok := errors.AsType[*workdir.SourceError](err); ok && failed.Part.Host != "" {
		return failed
	}
	return nil
}

// reportedCause returns the cause with which the source host or the leader ended a stream, or 0.
func reportedCause(err error) model.Unsaved {
	if refusal, ok := errors.AsType[*client.APIError](err); ok {
		if cause := model.ParseUnsaved(refusal.Code); cause.String() == refusal.Code {
			return cause
		}
	}
	return 0
}

func faultOf(failed *workdir.SourceError) FaultError {
	job, _ := model.ParseJobID(failed.Part.Job)
	fault := model.FetchFault{Job: job, Lease: failed.Part.Lease, Part: failed.Part.Part, Cause: model.UnsavedUnreadable}
	switch reported := reportedCause(failed); {
	case errors.As(failed, new(FetchError)), errors.Is(failed, errStalled):
		fault.Cause = model.UnsavedHostAway
	case reported == model.UnsavedDeleted, errors.Is(failed, workdir.ErrDeleted):
		fault.Cause = model.UnsavedDeleted
	case reported == model.UnsavedOldHost:
		fault.Cause = reported
	}
	return FaultError{fault, failed.Part.Host}
}

// writerFunc adapts a function to io.Writer.
type writerFunc func([]byte) (int, error)

func (f writerFunc) Write(p []byte) (int, error) { return f(p) }

// readServed implements workdir.Bundle.ReadServed. The error is a FetchError if a later try may succeed.
func readServed(ctx context.Context, controllers Controllers, jobID string, read wire.ServedRead, out io.Writer) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stalled := time.AfterFunc(FetchTimeout, func() { cancel(errStalled) })
	defer stalled.Stop()
	err := controllers.ReadServed(ctx, jobID, read, writerFunc(func(p []byte) (int, error) {
		stalled.Reset(FetchTimeout)
		return out.Write(p)
	}))
	switch cause := reportedCause(err); {
	case err == nil:
		return nil
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case cause == 0, cause == model.UnsavedHostAway:
		return FetchError{err}
	}
	return err
}

// Progress returns how much a job has fetched from other hosts, or zero if it is not fetching.
func (m *Manager) Progress(job uint64) wire.Fetch {
	value, _ := m.progress.Load(job)
	progress, _ := value.(wire.Fetch)
	return progress
}

// Serve streams results to another host and closes conn. The leader has already authorized the
// request.
func (m *Manager) Serve(ctx context.Context, conn net.Conn, read wire.ServedRead) {
	ctx, cancel := context.WithCancel(ctx)
	records := relay.NewConduit(0)
	var reading sync.WaitGroup
	reading.Go(func() {
		err := m.readInto(ctx, records, read)
		if err == nil || ctx.Err() != nil {
			return
		}
		if !errors.Is(err, workdir.ErrMoved) { // ErrMoved is sent unchanged, so the reader retries
			m.log.Warn("cannot serve the results of a job", "job", read.Part.Job, "err", err)
			err = &wire.StreamError{Code: unsavedOf(err).String(), Message: unsavedOf(err).Text()}
		}
		records.Fail(err)
	})
	_ = relay.Send(ctx, conn, read.From, records, relay.SendOptions{Compress: true}) // the reader resumes after an error
	cancel()
	reading.Wait()
}

func (m *Manager) readInto(ctx context.Context, records relay.Sink, read wire.ServedRead) error {
	offset := read.From
	err := m.files.ServePart(ctx, read, writerFunc(func(p []byte) (int, error) {
		for piece := range slices.Chunk(p, servedRecord) {
			if err := records.Take(ctx, relay.Data{Offset: offset, Stream: wire.StreamStdout, Bytes: piece}); err != nil {
				return 0, err
			}
			offset += int64(len(piece))
		}
		return len(p), nil
	}))
	if err != nil {
		return err
	}
	return records.Take(ctx, relay.End{Length: offset, StreamEnd: wire.StreamEnd{Complete: true}})
}
