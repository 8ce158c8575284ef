package workdir

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"rcd/internal/disk/room"
	"rcd/model"
)

// A job without a bundle receives its files from a copy job, which runs before the job starts.

// awaitedFor is how long copied files are protected from eviction while their job has yet to start.
// It matches how long the lease table waits for the client.
const awaitedFor = 10 * time.Minute

// Create creates a job's directory for a copy job to fill, unless it exists. Call it only if
// Deleted reports false.
func (d *Dirs) Create(ctx context.Context, j Job) error {
	dir := d.Path(j)
	if !isDir(dir) { // evict nothing for a copy job that may only be downloading results
		err := d.free(ctx, filepath.Dir(dir), room.Space{Bytes: 2 * room.Block, Files: 2})
		if ctx.Err() != nil {
			return err // the copy job reports a full disk itself
		}
	}
	if err := makeRoot(dir); err != nil {
		return err
	}
	d.names.Lock()
	defer d.names.Unlock()
	o := readOrigin(dir)
	otherCluster := o.Cluster != "" && o.Cluster != j.Cluster
	// After a restore, a new job can have the number of one that was lost.
	otherTable := !o.Unstarted && o.runIn(dir).Generation != d.Table().Generation
	lostJob := otherTable && j.NotRunHere && !d.Runs(j.Number)
	if otherCluster || lostJob || !o.Stripped.IsZero() {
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
	return chown(dir, j.User) // a previous agent may have exited between Mkdir and chown
}

// Copied records that a job's files were copied successfully, so the job may start soon.
func (d *Dirs) Copied(job uint64) {
	d.updateUnstarted(job, func(o *origin) { o.Awaited = time.Now().Add(awaitedFor) })
}

// Started records that a job is no longer waiting for copied files. retries means that another
// attempt may follow.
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

// requestPrefix, followed by a copy job's ID, names that job's RequestFile.
const requestPrefix = "room-"

// RequestFile creates the file through which a copy job requests disk space for j's directory.
func (d *Dirs) RequestFile(j Job, copy uint64) (string, error) {
	file := filepath.Join(filepath.Dir(d.Path(j)), requestPrefix+model.JobID(copy))
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		return "", err
	}
	return file, chown(file, j.User)
}

// Serve frees disk space for the requests in a file from RequestFile, until ctx ends.
func (d *Dirs) Serve(ctx context.Context, file string) {
	room.Serve(ctx, file, func(need room.Space) {
		_ = d.free(ctx, filepath.Dir(file), need) // the copy job checks for space itself
	})
}
