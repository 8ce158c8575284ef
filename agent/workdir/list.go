package workdir

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/clock"
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/resultlist"
	"rcd/model"
)

// A copy job reads the result listing from a named pipe beside the directory. A pipe needs no
// data blocks, and the directory is walked only if the pipe is opened.

const (
	// pipePrefix, followed by a copy job's ID, names that job's pipe.
	pipePrefix = "list-"
	// pipePoll is how often the agent checks for a reader. It polls because a blocking open cannot
	// be canceled.
	pipePoll = 20 * time.Millisecond
)

// ResultsPipe creates the pipe from which a copy job reads j's result listing.
func (d *Dirs) ResultsPipe(j Job, copy uint64) (string, error) {
	pipe := filepath.Join(filepath.Dir(d.Path(j)), pipePrefix+model.JobID(copy))
	return pipe, makePipe(pipe, j)
}

// ResultsPipeAt is like ResultsPipe for a disk that has no room even for a pipe. Only the agent may
// write to the directory of pipe. The caller removes a pipe that is never read.
func ResultsPipeAt(pipe string, j Job) error { return makePipe(pipe, j) }

func makePipe(pipe string, j Job) error {
	if err := unix.Mkfifo(pipe, 0o600); err != nil && !errors.Is(err, fs.ErrExist) {
		return &fs.PathError{Op: "create the pipe", Path: pipe, Err: err}
	}
	return chown(pipe, j.User)
}

// ServeResults writes a directory's result listing to the first reader of a copy job's pipe, then
// removes the pipe. It returns early if ctx ends or the pipe is missing. retention is passed to
// resultlist.Write.
func (d *Dirs) ServeResults(ctx context.Context, number, copy uint64, retention time.Duration) {
	for _, root := range d.Roots() {
		d.ServeResultsAt(ctx, filepath.Join(root, pipePrefix+model.JobID(copy)), filepath.Join(root, model.JobID(number)), retention)
	}
}

// ServeResultsAt is like ServeResults for the directory dir and a pipe from ResultsPipeAt.
func (d *Dirs) ServeResultsAt(ctx context.Context, pipe, dir string, retention time.Duration) {
	out, err := awaitReader(ctx, pipe)
	if err != nil {
		return
	}
	stop := context.AfterFunc(ctx, func() { _ = out.Close() })
	// An error needs no handling: the reader has either left or will detect the truncated
	// listing.
	_ = resultlist.Write(out, d.ownersListing(ctx, dir), retention, deletionsOf(dir)...)
	stop()
	_ = out.Close()
	_ = os.Remove(pipe) // Sweep retries after a failure
}

// ownersListing yields the results in dir as rc files shows them.
func (d *Dirs) ownersListing(ctx context.Context, dir string) iter.Seq2[bundle.Entry, error] {
	return func(yield func(bundle.Entry, error) bool) {
		o := readOrigin(dir)
		listed := Selection{Paths: o.resultPaths()}
		if o.KeepsAll {
			listed.Part = model.PartAll
		}
		for f, err := range d.results(ctx, dir, listed) {
			if !yield(f.Entry, explainListing(err)) {
				return
			}
		}
	}
}

// awaitReader waits until a pipe has a reader, and opens it for writing.
func awaitReader(ctx context.Context, pipe string) (*os.File, error) {
	for {
		out, err := os.OpenFile(pipe, os.O_WRONLY|unix.O_NONBLOCK|unix.O_NOFOLLOW, 0)
		if !errors.Is(err, unix.ENXIO) {
			return out, err
		}
		if err := clock.Sleep(ctx, pipePoll); err != nil {
			return nil, err
		}
	}
}

// explainListing rewords an error from Results for the job's owner.
func explainListing(err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return errors.New("the host no longer has the directory of the job")
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("the user of the job cannot read all of its directory: %w", err)
	}
	return err
}
