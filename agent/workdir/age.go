package workdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"rcd/internal/disk/ages"
	"rcd/model"
)

// A directory's mtime is only used to detect changes. Its age is tracked in an ages.Book, so a jump
// of the wall clock cannot expire it early.

// agesFile and cacheAgesFile, in the data directory, store the ages of job directories and of
// cached bundles.
const (
	agesFile      = "ages.json"
	cacheAgesFile = "cache-ages.json"
)

// entryOf describes the job directory at path, looking up its age.
func (d *Dirs) entryOf(path string, job uint64, info fs.FileInfo) entry {
	return entry{path: path, job: job, modified: info.ModTime(), ended: d.ages.Since(path, info.ModTime())}
}

// Ended sets the mtime of a job's directory, if it exists, to the time at which the job ended.
func (d *Dirs) Ended(job uint64, end time.Time) {
	for _, root := range d.Roots() {
		d.setEnd(filepath.Join(root, model.JobID(job)), end, end)
	}
}

// Reported is like Ended, but takes the time at which the leader received the outcome. It is safe
// to repeat: the age restarts only if the directory's mtime is before at.
func (d *Dirs) Reported(job uint64, at time.Time) {
	for _, root := range d.Roots() {
		path := filepath.Join(root, model.JobID(job))
		if info, err := os.Lstat(path); err == nil && info.ModTime().Before(at) {
			d.setEnd(path, at, time.Now())
		}
	}
}

func (d *Dirs) setEnd(path string, modified, end time.Time) {
	if os.Chtimes(path, time.Time{}, modified) != nil {
		return // most jobs have no directory
	}
	if info, err := os.Lstat(path); err == nil { // the file system may have rounded the time
		d.ages.Set(path, info.ModTime(), end)
	}
}

// ObserveUptime records the cluster's uptime, so that directories also age while the agent is down.
// It reports whether Sweep has new work, and does no disk I/O.
func (d *Dirs) ObserveUptime(uptimeMS int64) (sweep bool) {
	table := d.Table()
	return d.ages.Observe(ages.Reading{Of: fmt.Sprint(table.Cluster, "/", table.Generation), UptimeMS: uptimeMS})
}

func (d *Dirs) saveAges() {
	exists := func(path string) bool {
		_, err := os.Lstat(path)
		return !errors.Is(err, fs.ErrNotExist)
	}
	if err := d.ages.Save(exists); err != nil {
		d.Log.Warn("failed to store the ages of the files of jobs; they may stay longer", "err", err)
	}
}
