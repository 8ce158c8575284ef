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

	"golang.org/x/sys/unix"

	"rcd/internal/ages"
	"rcd/internal/bundle/store"
	"rcd/internal/bundle/unpack"
	"rcd/internal/durable"
	"rcd/internal/room"
	"rcd/model"
	"rcd/wire"
)

const (
	// cacheRetention is how long a bundle stays after its last use.
	cacheRetention = 7 * 24 * time.Hour
	// retryRetention is how long the directory of a job that may be retried stays even if room is needed,
	// unless the leader lists the directories to keep.
	retryRetention = 24 * time.Hour
	// maxCache limits the cache, and cacheShare its part of the disk.
	maxCache   = 100 << 30
	cacheShare = 10

	tempPrefix = "tmp-"
	oldPrefix  = "old-"
)

// Config configures Dirs.
type Config struct {
	DataDir string // absolute
	BootID  string
	// InUse reports whether a job or a copy that has not ended uses the directory of this job. It must
	// report true before the job is passed to a method of Dirs, and must not call one.
	InUse func(job uint64) bool
	// Unacked reports whether a job that used the directory has ended, and the leader has not acked that; nil: never.
	Unacked func(job uint64) bool
	// Table returns the lease table that the host follows; nil: the zero value. It must not block.
	Table func() Table
	Log   *slog.Logger
	// Stat replaces room.Stat.
	Stat func(dir string) (room.Disk, error)
	// Sync replaces the sync of the file system of a directory.
	Sync func(dir string) error
	// Release returns nil if the host may delete the stored results of a job; nil: it always may. The error
	// wraps ErrNotStored, or that of ctx if the cluster does not respond.
	Release func(ctx context.Context, job uint64, request wire.ResultsRelease) error
	// LeaderSilence returns the time since the last message of a leader; nil: none. It must not block.
	LeaderSilence func() time.Duration
	// WrittenOutside returns, by job, the size of the files on a disk that running jobs have open for writing
	// outside of these directories; nil: none.
	WrittenOutside func(device uint64) map[uint64]int64
	// RemoveCopyRecords deletes the data that finished copies have left in DataDir. It may be nil.
	RemoveCopyRecords func(context.Context)
}

// Dirs are the directories of a host. Its methods may be called concurrently, and wait for the disk.
type Dirs struct {
	Config
	cache    *store.Store
	ages     *ages.Book
	removing chan struct{} // has an element while space is freed or directories are removed
	unsynced atomic.Bool   // a directory may wait for sync
	keeper   keeper
	counter  counter
	journals journals
	listings sync.Map // see listingFor
	caching  sync.Map // the directory numbers passed to KeepForCaching

	minDraftFiles int64 // lower in tests

	watches  map[uint64]watch // by device; only for Relieve
	released atomic.Int64     // when a directory may last have stopped being needed, in Unix nanoseconds
	low      atomic.Pointer[wire.LowDisk]

	names sync.Mutex // held while a directory or its origin is checked and then changed

	mu       sync.Mutex                  // guards the fields below
	promised map[uint64]room.Space       // what Unpack will still write, by device
	busy     map[string]bool             // the temporary files that are in use
	fetching map[store.Key]chan struct{} // closed when the fetch has ended
	measured map[string]usage            // by directory
	stalls   map[string]stall            // by root
	drafts   []*draft                    // oldest first
}

// Open reads the cache. It creates nothing.
func Open(ctx context.Context, config Config) (*Dirs, error) {
	if config.Stat == nil {
		config.Stat = room.Stat
	}
	if config.Sync == nil {
		config.Sync = syncDisk
	}
	if config.Release == nil {
		config.Release = func(context.Context, uint64, wire.ResultsRelease) error { return nil }
	}
	if config.LeaderSilence == nil {
		config.LeaderSilence = func() time.Duration { return 0 }
	}
	if config.Unacked == nil {
		config.Unacked = func(uint64) bool { return false }
	}
	if config.Table == nil {
		config.Table = func() Table { return Table{} }
	}
	d := &Dirs{
		Config: config, removing: make(chan struct{}, 1), stalls: map[string]stall{}, minDraftFiles: minDraftFiles,
		promised: map[uint64]room.Space{}, busy: map[string]bool{}, fetching: map[store.Key]chan struct{}{},
		measured: map[string]usage{}, watches: map[uint64]watch{}, counter: counter{slow: map[uint64]count{}},
	}
	d.unsynced.Store(true) // by an earlier agent
	d.ages = ages.Open(filepath.Join(config.DataDir, agesFile))
	d.loadList()
	d.loadStalls()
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

// Roots returns the parents of the directories: for jobs of the agent's user, and for those of others.
func (d *Dirs) Roots() [2]string {
	return [2]string{filepath.Join(d.DataDir, "files"), d.DataDir + "-files"}
}

// Job identifies the directory of a job.
type Job struct {
	Cluster string
	Number  uint64
	User    *unpack.Owner // nil: that of the agent
	Groups  []uint32      // the supplementary groups of User
	Serves  bool          // it is the job of a service; only for Describe
	Mirror  *model.Mirror // nil without --mirror
	Claim   Claim
	// MountPoints are the paths in the directory at which the job sees volumes.
	MountPoints []string
	// Seeded are the MountPoints whose volumes take the place of other jobs' results there.
	Seeded []string
	// Ref is the attempt; only for Describe. KeepsAll is as in model.Job.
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

// Finished records that no attempt of a job follows, so that its directory may make room for others.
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
	// Retries means that a later attempt may need the files. They are retained for retryRetention, and
	// synced to disk if they came from a bundle.
	Retries bool `json:"retries,omitempty"`

	// Results is model.JobSpec.Results, separated by zeros, and Cwd the working directory of the job, if it is below.
	Results string `json:"results,omitempty"`
	Cwd     string `json:"cwd,omitempty"`
	// Groups are the supplementary groups of the job's user, separated by spaces.
	Groups string `json:"groups,omitempty"`
	// Serves marks a service's directory. Every start duplicates the inputs, so the directory is
	// stripped as soon as its job ends.
	Serves bool `json:"serves,omitempty"`
	// Mirror is model.Mirror.Path. Outputs is as in that type; the directory is then stripped as that of a service.
	Mirror  string `json:"mirror,omitempty"`
	Outputs bool   `json:"outputs,omitempty"`
	// MountPoints is Job.MountPoints, separated by zeros.
	MountPoints string `json:"mount_points,omitempty"`
	// Stripped is when all but the results were deleted, and StrippedIn the generation of the lease table then.
	Stripped    time.Time `json:"stripped,omitzero"`
	StrippedIn  uint64    `json:"stripped_in,omitempty"`
	StrippedFor cause     `json:"stripped_for,omitempty"`
	// RestDeleted: that included files that the job had written outside of its paths. Only version 0.5.0 sets it.
	RestDeleted bool    `json:"rest_deleted,omitempty"`
	Run         lastRun `json:"run,omitzero"`
	RunBefore   lastRun `json:"run_before,omitzero"` // see Dirs.NotRun
	KeepsAll    bool    `json:"keeps_all,omitempty"` // as in model.Job
	Succeeded   bool    `json:"succeeded,omitempty"` // see Dirs.Succeeded
	// Fetched is the Version.Stamps of the results that the owner has downloaded; see Dirs.MarkFetched.
	Fetched string `json:"fetched,omitempty"`
	// Store is the name of the directory with the environment of --setup; "": the job has none.
	Store string `json:"store,omitempty"`

	// For a bundle:
	Generation uint64 `json:"generation,omitempty"`
	Lease      uint64 `json:"lease,omitempty"`
	Attempt    uint32 `json:"attempt,omitempty"`
	Owner      string `json:"owner,omitempty"`
	Bundle     string `json:"bundle,omitempty"`
	UID        int    `json:"uid,omitempty"`
	Unused     bool   `json:"unused,omitempty"` // see Dirs.Unused
	// Boot is the boot ID of the host until the files are synced. After a power cut, they may be damaged.
	Boot string `json:"boot,omitempty"`

	// For copied files:
	Unstarted bool      `json:"unstarted,omitempty"`
	Awaited   time.Time `json:"awaited,omitzero"` // the job may start until then
}

func originFile(dir string) string { return filepath.Join(filepath.Dir(dir), "."+filepath.Base(dir)) }

// readOrigin returns the zero value for an origin that is missing or damaged.
func readOrigin(dir string) (o origin) {
	if data, err := os.ReadFile(originFile(dir)); err != nil || json.Unmarshal(data, &o) != nil {
		return origin{}
	}
	return o
}

// writeOrigin replaces the origin of a directory. Unless synced, a power cut can damage it.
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

// updateOrigin changes the origin of the directory of a job, if there is one and change does anything.
func (d *Dirs) updateOrigin(job uint64, change func(*origin)) {
	d.names.Lock()
	defer d.names.Unlock()
	for _, root := range d.Roots() {
		dir := filepath.Join(root, model.JobID(job))
		old := readOrigin(dir)
		o := old
		if change(&o); o != old {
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
	return os.Chmod(filepath.Dir(dir), 0o711) // the agent can have a umask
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

// setAside renames a directory that belongs to another job, if it exists. It may have results, so it
// expires like the others. The caller holds names.
func (d *Dirs) setAside(dir string) error {
	old := filepath.Join(filepath.Dir(dir), oldPrefix+filepath.Base(dir)+"-"+rand.Text())
	switch err := os.Rename(dir, old); {
	case err == nil:
		// Move the metadata too. Without it, every file in the directory would count as a result.
		_ = os.Rename(originFile(dir), originFile(old))
		_ = os.Rename(originFile(dir)+baselineSuffix, originFile(old)+baselineSuffix)
		_ = os.Rename(originFile(dir)+pushedSuffix, originFile(old)+pushedSuffix)
		removeRecords(dir)
		d.Log.Warn("renamed a directory that a job cannot use, because it is of another job or may be damaged", "dir", dir, "to", old)
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	return nil
}

// temporary returns a new name beside a directory. After release, Sweep removes what has that name.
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

// syncForRetries writes the directories of jobs with retries to the disk, so that an attempt after a restart
// of the host can use them. The first attempt does not wait for this.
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
		err := syncDisk(root)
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

func syncDisk(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer func() { _ = f.Close() }()
	return unix.Syncfs(int(f.Fd()))
}
