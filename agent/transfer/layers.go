package transfer

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"syscall"

	"rcd/agent/workdir"
	"rcd/client"
	"rcd/internal/disk/room"
	"rcd/internal/files/bundle"
	"rcd/model"
	"rcd/wire"
)

// Layers are results of other jobs or earlier attempts, written over the submitted files. Result
// file names are private to the owner, but a job's failure reason is visible to all users, so the
// errors here must not contain file names.

// fetchLayers returns a job's layers, omitting those whose Source equals lost.
func fetchLayers(ctx context.Context, controllers Controllers, jobID, lost string) (wire.Layers, error) {
	all, err := controllers.JobLayers(ctx, jobID)
	if err != nil {
		return wire.Layers{}, FetchError{err}
	}
	all.Layers = slices.DeleteFunc(all.Layers, func(l model.Layer) bool { return l.Source == lost })
	return all, nil
}

// lostOwnResults returns the layer's Source if err reports that the controllers have lost the job's
// own earlier results. Otherwise it returns "".
func lostOwnResults(start *wire.StartJob, err error) string {
	failed, ok := errors.AsType[*workdir.SourceError](err)
	// The ranks of a multi-node job have consecutive numbers, and their results are recorded under
	// the number of rank 0.
	if ok && errors.Is(err, client.ErrBundleLost) && failed.Source == model.JobID(start.Job-uint64(start.Rank)) {
		return failed.Source
	}
	return ""
}

// failedAtSource reports whether err comes from reading a source job's directory, rather than from
// the network or a controller.
func failedAtSource(err error) bool {
	return errors.As(err, new(*workdir.SourceError)) && !errors.As(err, new(FetchError)) && !errors.Is(err, errStalled)
}

// sourceFailed explains why another job's results are unavailable. It returns nil for other errors.
func sourceFailed(err error) error {
	failed, ok := errors.AsType[*workdir.SourceError](err)
	switch {
	case !ok:
		return nil
	case errors.Is(err, client.ErrBundleLost):
		return fmt.Errorf("the results of %s are lost: no controller has them, and backups do not contain files; run that job again", failed.Source)
	case errors.As(err, new(FetchError)):
		return nil
	}
	return fmt.Errorf("the host cannot read the results of %s in its directory, because %s; see rc files %[1]s, or run that job again", failed.Source, unsavedOf(err).Text())
}

// withoutNames reduces err to an underlying cause that contains no file names.
func withoutNames(err error) error {
	if fetch, ok := errors.AsType[FetchError](err); ok {
		return fetch
	}
	if full, ok := errors.AsType[*room.FullError](err); ok {
		return full
	}
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno
	}
	for _, cause := range []error{bundle.ErrInvalid, fs.ErrExist, workdir.ErrKept} {
		if errors.Is(err, cause) {
			return cause
		}
	}
	return errors.New("an error that the log of the agent has")
}
