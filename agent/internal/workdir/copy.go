package workdir

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"rcd/internal/room"
	"rcd/model"
)

// A job without a bundle receives its files from a copy job, which runs before the job starts.

// awaitedFor is how long the files stay between the copy and the start, even if room is needed. The
// lease table waits that long for the client.
const awaitedFor = 10 * time.Minute

// Create creates a job's directory for a copy job to fill, unless it exists. Call it only if
// Deleted reports false.
func (d *Dirs) Create(ctx context.Context, j Job) error {
	dir := d.Path(j)
	if !isDir(dir) { // else the copy may be there to save results
		if _, err := d.free(ctx, filepath.Dir(dir), room.Space{Bytes: 2 * room.Block, Files: 2}, j.Claim); ctx.Err() != nil {
			return err // without room, the copy reports it
		}
	}
	if err := makeRoot(dir); err != nil {
		return err
	}
	d.names.Lock()
	defer d.names.Unlock()
	o := readOrigin(dir)
	otherCluster := o.Cluster != "" && o.Cluster != j.Cluster
	if otherCluster || !o.Stripped.IsZero() {
		if err := d.setAside(dir); err != nil {
			return err
		}
	}
	switch err := os.Mkdir(dir, 0o700); {
	case err == nil:
		if err := writeOrigin(dir, origin{Cluster: j.Cluster, Unstarted: true}, false); err != nil {
			return err
		}
	case !errors.Is(err, fs.ErrExist):
		return err
	}
	return chown(dir, j.User) // an earlier agent may have ended before this
}

// Copied records that a copy for a job has succeeded, so that the job may start soon.
func (d *Dirs) Copied(job uint64) {
	d.updateUnstarted(job, func(o *origin) { o.Awaited = time.Now().Add(awaitedFor) })
}

// Started records that a job no longer waits for copied files. retries: another attempt may follow.
func (d *Dirs) Started(job uint64, retries bool) {
	d.updateUnstarted(job, func(o *origin) { o.Unstarted, o.Awaited, o.Retries = false, time.Time{}, retries })
}

func (d *Dirs) updateUnstarted(job uint64, change func(*origin)) {
	d.updateOrigin(job, func(o *origin) {
		if o.Unstarted {
			change(o)
		}
	})
}

// requestPrefix and the ID of a copy name the file with which it requests room.
const requestPrefix = "room-"

// RequestFile creates the file with which a copy requests room for the directory of a job.
func (d *Dirs) RequestFile(j Job, copy uint64) (string, error) {
	file := filepath.Join(filepath.Dir(d.Path(j)), requestPrefix+model.JobID(copy))
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		return "", err
	}
	return file, chown(file, j.User)
}

// Serve frees disk space for the requests in a file from RequestFile, until ctx ends.
func (d *Dirs) Serve(ctx context.Context, file string) {
	room.Serve(ctx, file, func(need room.Space) (useReserve bool) {
		keep, _ := d.free(ctx, filepath.Dir(file), need, ClaimOld) // the copy checks the disk itself
		return keep == room.Space{}
	})
}
