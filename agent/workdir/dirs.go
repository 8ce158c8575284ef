package workdir

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"rcd/internal/disk/ages"
	"rcd/internal/disk/durable"
	"rcd/internal/disk/room"
	"rcd/internal/files/bundle/store"
	"rcd/internal/files/bundle/unpack"
	"rcd/model"
	"rcd/wire"
)

const (
	// cacheRetention is how long a bundle remains cached after its last use.
	cacheRetention = 7 * 24 * time.Hour
	// retryRetention is how long a retryable job's directory is protected from eviction when there
	// is no current keep list from the leader.
	retryRetention = 24 * time.Hour
	// The cache uses at most maxCache bytes, and at most 1/cacheShare of the disk.
	maxCache   = 100 << 30
	cacheShare = 10

	tempPrefix = "tmp-"
	oldPrefix  = "old-"
)

// ReleaseFunc is the type of Config.Release. It must be safe for concurrent use.
type ReleaseFunc func(ctx context.Context, job uint64, request wire.ResultsRelease) error

// Config configures Dirs.
type Config struct {
	DataDir string // absolute
	BootID  string
	// InUse reports whether an active job or copy job is using this job's directory. It must return
	// true before the job is passed to any Dirs method, and must not call Dirs itself.
	InUse func(job uint64) bool
	// Runs, if set, is like InUse, but ignores copy jobs.
	Runs func(job uint64) bool
	// Unacked, if set, reports whether a job that used the directory has ended without the leader
	// acknowledging it yet.
	Unacked func(job uint64) bool
	// Table, if set, identifies the cluster's current lease table. It must not block.
	Table func() Table
	Log   *slog.Logger
	// Stat measures a disk. It defaults to room.Stat.
	Stat func(dir string) (room.Disk, error)
	// Release, if set, tells the cluster that this host is deleting a job's results. It also
	// succeeds if the controllers have no copy. Its error wraps ctx's if they do not respond.
	Release ReleaseFunc
	// LeaderSilence, if set, returns the time since the leader's last message. It must not block.
	LeaderSilence func() time.Duration
	// WrittenOutside, if set, returns for each running job the total size of the files on a disk
	// that it has open for writing outside the job directories. Files in its managed volumes are
	// counted separately from the rest.
	WrittenOutside func(device uint64) (inVolumes, elsewhere map[uint64]int64)
	// RemoveCopyRecords, if set, deletes the data that finished copy jobs left in DataDir.
	RemoveCopyRecords func(context.Context)
}

// Dirs manages a host's job directories. Its methods are safe for concurrent use, and may block on
// disk I/O.
type Dirs struct {
	Config
	cache    *store.Store
	ages     *ages.Book
	removing chan struct{} // cancelable lock for eviction and removal; see lockRemoval
	unsynced atomic.Bool   // syncForRetries may have work to do
	keeper   keeper
	counter  counter
	scans    scans
	journals journals
	listings sync.Map // cache for listingFor
	caching  sync.Map // the directory numbers passed to KeepForCaching

	minDraftFiles int64                 // lower in tests
	tracksChanges func(dir string) bool // replaced in tests
	transitWait   time.Duration         // longer in tests

	watches  map[uint64]watch // by device; accessed only by Relieve
	released atomic.Int64     // when a directory may last have become evictable, in Unix nanoseconds
	low      atomic.Pointer[wire.LowDisk]
	short    atomic.Pointer[map[uint64]bool] // each disk's watch.short, by device number; read by Copes
	sizes    map[string]cachedSize           // by directory; accessed only by Usage

	names   sync.Mutex // held while a directory or its origin is checked and then changed
	marking sync.Mutex // held by MarkFetched, so that a page of receipts lists one directory at a time

	mu         sync.Mutex                  // guards the fields below
	promised   map[uint64]room.Space       // space reserved but not yet written, by device
	awaited    map[string]room.Space       // by root; see AwaitsRoom
	refusedAt  map[string]time.Time        // by submitter; see JustPaused
	busy       map[string]bool             // the temporary files that are in use
	fetching   map[store.Key]chan struct{} // closed when the fetch has ended
	measured   map[string]usage            // by directory
	unused     map[string]unusedSize       // by environment store
	drafts     []*draft                    // oldest first
	recyclable map[string]draftKey         // by directory; see noteRecyclable
}

// Open loads the bundle cache and the state left by the previous agent. It creates no files.
func Open(ctx context.Context, config Config) (*Dirs, error) {
	if config.Stat == nil {
		config.Stat = room.Stat
	}
	if config.Release == nil {
		config.Release = func(context.Context, uint64, wire.ResultsRelease) error { return nil }
	}
	if config.LeaderSilence == nil {
		config.LeaderSilence = func() time.Duration { return 0 }
	}
	if config.Runs == nil {
		config.Runs = config.InUse
	}
	if config.Unacked == nil {
		config.Unacked = func(uint64) bool { return false }
	}
	if config.Table == nil {
		config.Table = func() Table { return Table{} }
	}
	d := &Dirs{
		Config: config, removing: make(chan struct{}, 1), unused: map[string]unusedSize{}, minDraftFiles: minDraftFiles,
		tracksChanges: tracksChanges, transitWait: transitWait, recyclable: map[string]draftKey{},
		promised: map[uint64]room.Space{}, busy: map[string]bool{}, fetching: map[store.Key]chan struct{}{},
		awaited: map[string]room.Space{}, refusedAt: map[string]time.Time{},
		measured: map[string]usage{}, watches: map[uint64]watch{}, counter: counter{slow: map[uint64]count{}},
	}
	d.unsynced.Store(true) // the previous agent may have left unsynced directories
	d.ages = ages.Open(filepath.Join(config.DataDir, agesFile))
	d.loadList()
	options := store.Options{
		Dir: d.cacheDir(), Keep: cacheRetention, AgesFile: filepath.Join(config.DataDir, cacheAgesFile), Logger: config.Log,
		Limit: func(disk int64) int64 { return min(maxCache, disk/cacheShare) },
		Disk: func(dir string) (size, free int64, err error) {
			disk, err := d.disk(dir)
			return disk.Size.Bytes, disk.Free.Bytes, err
		},
	}
	var err error
	if d.cache, err = store.Open(ctx, options); err != nil && ctx.Err() == nil {
		d.Log.Warn("removing the cache of bundles, which cannot be read", "err", err)
		if err = os.RemoveAll(options.Dir); err == nil {
			d.cache, err = store.Open(ctx, options)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("open the cache of bundles: %w", err)
	}
	return d, nil
}

func (d *Dirs) cacheDir() string { return filepath.Join(d.DataDir, "cache") }

// Roots returns the two parents of job directories. The first is for jobs that run as the agent's
// user, and the second for all other jobs.
func (d *Dirs) Roots() [2]string { return RootsOf(d.DataDir) }

// RootsOf returns what Dirs.Roots would return for the data directory dataDir.
func RootsOf(dataDir string) [2]string {
	return [2]string{filepath.Join(dataDir, "files"), dataDir + "-files"}
}

// Job identifies the directory of a job.
type Job struct {
	Cluster   string
	Number    uint64
	User      *unpack.Owner // nil means the agent's user
	Serves    bool          // the job belongs to a service; used only by Describe
	Submitter string
	Pinned    bool          // the job cannot run on another host, so Paused does not apply to it
	Mirror    *model.Mirror // nil without --mirror
	// NotRunHere means that the lease table knows of no attempt on this host. Only Create uses it.
	NotRunHere bool
	// MountPoints are the paths in the directory at which the job sees volumes.
	MountPoints []string
	// Seeded lists the MountPoints under which earlier results are skipped, because the volume
	// replaces them.
	Seeded []string
	// Ref identifies the attempt, for Describe. KeepsAll means that every file the job writes is
	// preserved, even outside --results (see model.Job).
	Ref      model.JobRef
	KeepsAll bool
}

// Path returns the directory of a job, which need not exist.
func (d *Dirs) Path(j Job) string {
	root := d.Roots()[0]
	if j.User != nil {
		root = d.Roots()[1]
	}
	return filepath.Join(root, model.JobID(j.Number))
}

// Finished records that a job will not be retried, so its directory may be evicted.
func (d *Dirs) Finished(job uint64) { d.updateOrigin(job, func(o *origin) { o.Retries = false }) }

// Returns records that a job may be requeued, even if it has no retries. Call Sweep afterwards.
func (d *Dirs) Returns(job uint64) {
	d.updateOrigin(job, func(o *origin) { o.Retries = *o != origin{} }) // most jobs have no directory
	d.unsynced.Store(true)
}

// origin is the metadata stored beside a directory: which job it was created for, and what has
// happened to it since. Directories from older agents have none.
type origin struct {
	Cluster string `json:"cluster"`
	// Retries means that a later attempt may need the files. They are retained for retryRetention,
	// and synced to disk if they came from a bundle.
	Retries bool `json:"retries,omitempty"`

	// Results lists the --results paths, separated by NULs. Cwd is the job's working directory
	// relative to this directory, or "" if it is not a subdirectory.
	Results string `json:"results,omitempty"`
	Cwd     string `json:"cwd,omitempty"`
	// Serves marks a service's directory. Every start duplicates the inputs, so the directory is
	// stripped as soon as its job ends.
	Serves bool `json:"serves,omitempty"`
	// Mirror is the project's path with --mirror. Outputs means that the inputs include generated
	// files, so the directory is stripped as soon as its job ends.
	Mirror  string `json:"mirror,omitempty"`
	Outputs bool   `json:"outputs,omitempty"`
	// MountPoints lists the paths of the job's volumes, separated by NULs.
	MountPoints string `json:"mount_points,omitempty"`
	// Stripped is when everything but the results was deleted. StrippedIn is the lease table
	// generation at that time, and StrippedFor is the reason.
	Stripped    time.Time `json:"stripped,omitzero"`
	StrippedIn  uint64    `json:"stripped_in,omitempty"`
	StrippedFor cause     `json:"stripped_for,omitempty"`
	// RestDeleted means that stripping also deleted files that the job wrote outside --results.
	RestDeleted bool    `json:"rest_deleted,omitempty"`
	Run         lastRun `json:"run,omitzero"`
	RunBefore   lastRun `json:"run_before,omitzero"` // see Dirs.NotRun
	KeepsAll    bool    `json:"keeps_all,omitempty"` // copied from Job.KeepsAll
	// Fetched is the Version.Stamps of the results that the owner has downloaded; see Dirs.MarkFetched.
	Fetched string `json:"fetched,omitempty"`
	// Receipt is the serial of the last wire.Receipt that was compared with the directory.
	Receipt uint64 `json:"receipt,omitempty"`
	// Store names the directory that holds the job's --setup environment, if any.
	Store string `json:"store,omitempty"`
	// Submitter is the user who submitted the job. Usage attributes the directory's size to that
	// user.
	Submitter string `json:"submitter,omitempty"`

	// These fields describe a directory that Prepare built.
	Generation uint64 `json:"generation,omitempty"`
	Lease      uint64 `json:"lease,omitempty"`
	Attempt    uint32 `json:"attempt,omitempty"`
	Owner      string `json:"owner,omitempty"`
	Bundle     string `json:"bundle,omitempty"`
	UID        int    `json:"uid,omitempty"`
	Unused     bool   `json:"unused,omitempty"` // see Dirs.Unused
	// Boot holds the host's boot ID until the files are synced. If it differs from the current ID,
	// a power failure may have damaged the files.
	Boot string `json:"boot,omitempty"`

	// These fields describe a directory that a copy job fills.
	Unstarted bool      `json:"unstarted,omitempty"`
	Awaited   time.Time `json:"awaited,omitzero"` // deadline for the job to start
}

func originFile(dir string) string { return filepath.Join(filepath.Dir(dir), "."+filepath.Base(dir)) }

// readOrigin returns the zero value for an origin that is missing or damaged.
func readOrigin(dir string) origin {
	o, _ := loadOrigin(dir)
	return o
}

// loadOrigin is readOrigin, and also reports whether the origin was readable.
func loadOrigin(dir string) (o origin, readable bool) {
	if data, err := os.ReadFile(originFile(dir)); err != nil || json.Unmarshal(data, &o) != nil {
		return origin{}, false
	}
	return o, true
}

// writeOrigin replaces a directory's origin. The write is crash-safe only if synced is true.
func writeOrigin(dir string, o origin, synced bool) error {
	data, err := json.Marshal(o)
	if err != nil {
		return err
	}
	if synced {
		return durable.WriteFile(originFile(dir), data, 0o600)
	}
	return overwrite(originFile(dir), data)
}

// overwrite replaces a file's JSON in place, padding it with spaces. Truncating would release a
// block that a full disk might not allocate again.
func overwrite(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE, 0o600)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err == nil {
		_, err = f.Write(append(data, bytes.Repeat([]byte(" "), max(int(info.Size())-len(data), 0))...))
	}
	return errors.Join(err, f.Close())
}

// updateOrigin applies change to the job's origin in both roots, and saves it if it changed. change
// receives the zero value for a missing origin.
func (d *Dirs) updateOrigin(job uint64, change func(*origin)) {
	d.names.Lock()
	defer d.names.Unlock()
	for _, root := range d.Roots() {
		dir := filepath.Join(root, model.JobID(job))
		old := readOrigin(dir)
		o := old
		change(&o)
		if o != old {
			if err := writeOrigin(dir, o, false); err != nil {
				d.Log.Warn("failed to record the state of the files of a job", "job", job, "err", err)
			}
		}
	}
}

// makeRoot creates the parent of a directory.
func makeRoot(dir string) error {
	if err := os.MkdirAll(filepath.Dir(dir), 0o711); err != nil {
		return err
	}
	return os.Chmod(filepath.Dir(dir), 0o711) // override the agent's umask
}

func chown(path string, user *unpack.Owner) error {
	if user == nil {
		return nil
	}
	return os.Lchown(path, user.UID, user.GID)
}

func isDir(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.IsDir()
}

// setAside renames dir, if it exists, so that a new directory can take its name. It may contain
// results, so it is left to the usual cleanup. The caller holds d.names.
func (d *Dirs) setAside(dir string) error {
	old := filepath.Join(filepath.Dir(dir), oldPrefix+filepath.Base(dir)+"-"+rand.Text())
	switch err := os.Rename(dir, old); {
	case err == nil:
		// Move the metadata too. Without it, every file in the directory would count as a result.
		_ = os.Rename(originFile(dir), originFile(old))
		_ = os.Rename(originFile(dir)+baselineSuffix, originFile(old)+baselineSuffix)
		_ = os.Rename(originFile(dir)+pushedSuffix, originFile(old)+pushedSuffix)
		removeRecords(dir)
		d.forgetRecyclable(dir)
		d.Log.Warn("renamed a directory that a job cannot use, because it is of another job or may be damaged", "dir", dir, "to", old)
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	return nil
}

// temporary returns an unused path beside dir. After release, Sweep removes anything left there.
func (d *Dirs) temporary(dir string) (path string, release func()) {
	path = filepath.Join(filepath.Dir(dir), tempPrefix+rand.Text())
	d.mu.Lock()
	defer d.mu.Unlock()
	d.busy[path] = true
	return path, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		delete(d.busy, path)
	}
}

// syncForRetries flushes the directories of retryable jobs to disk, so that they can be reused
// after a reboot. The first attempt does not wait for this.
func (d *Dirs) syncForRetries() error {
	if !d.unsynced.Swap(false) {
		return nil
	}
	var all error
	for _, root := range d.Roots() {
		waiting := map[string]origin{}
		for _, e := range d.list(root) {
			if o := readOrigin(e.path); o.Retries && o.Boot == d.BootID {
				waiting[e.path] = o
			}
		}
		if len(waiting) == 0 {
			continue
		}
		err := durable.SyncFileSystem(root)
		d.names.Lock()
		for dir, o := range waiting {
			if err == nil && readOrigin(dir) == o {
				o.Boot = ""
				err = writeOrigin(dir, o, true)
			}
		}
		d.names.Unlock()
		all = errors.Join(all, err)
	}
	if all != nil {
		d.unsynced.Store(true)
	}
	return all
}
