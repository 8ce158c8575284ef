package workdir

import (
	"encoding/json"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"rcd/internal/disk/durable"
	"rcd/model"
	"rcd/wire"
)

// The leader lists the directories that must not be deleted. If an attempt ends after the list was
// computed, its directory is retained until a newer list arrives.

// keepFile is the name of the stored list in the data directory.
const keepFile = "keep.json"

// Table identifies a lease table. Indexes and lists are valid only for one.
type Table struct {
	Cluster    string `json:"cluster"`
	Generation uint64 `json:"generation"`
}

// keepList is the leader's latest list of directories that must not be deleted.
type keepList struct {
	Table
	Keep []uint64  `json:"keep"` // sorted
	At   time.Time `json:"at"`   // when the list was received; zero if never
}

// keeper tracks which directories must not be deleted.
type keeper struct {
	saving sync.Mutex // held while the file is written

	mu    sync.Mutex // guards the fields below
	list  keepList
	index uint64 // Raft index of list; 0 if it was loaded from disk
	// ended maps the directories of attempts acknowledged after list to the Raft index of the ack.
	ended     map[uint64]uint64
	uploading []uint64 // directories with pending uploads
	unsaved   bool
	silent    time.Time // when the host was last out of contact

	fallbacks, superseded []model.OldDirectory
	pinned                []string // directories being read, once per call to pin
}

func (d *Dirs) loadList() {
	d.keeper.ended = map[uint64]uint64{}
	data, err := os.ReadFile(filepath.Join(d.DataDir, keepFile))
	var list keepList
	if err == nil {
		err = json.Unmarshal(data, &list)
	}
	if err == nil {
		d.keeper.list = list
	} else if !errors.Is(err, fs.ErrNotExist) {
		d.Log.Warn("cannot read the list of the directories that jobs need; the leader sends it again", "err", err)
	}
}

// Keep installs a new keep list from the leader, and reports whether Sweep has new work. It does no
// disk I/O; call SaveList afterward.
func (d *Dirs) Keep(list wire.Directories) (sweep bool) {
	next := keepList{Table: Table{d.Table().Cluster, list.Generation}, Keep: slices.Clone(list.Keep), At: time.Now()}
	var uploading []uint64
	for _, u := range list.Uploads {
		if !u.Failed {
			uploading = append(uploading, u.Directory)
		}
	}
	next.Keep = append(next.Keep, uploading...)
	slices.Sort(next.Keep)
	k := &d.keeper
	k.mu.Lock()
	defer k.mu.Unlock()
	sameTable := next.Table == k.list.Table
	if sameTable && list.Index < k.index {
		return false
	}
	sweep = k.index == 0 || k.silent.After(k.list.At) || !slices.Equal(list.Superseded, k.superseded)
	if !sweep && len(list.Superseded) > 0 {
		// A superseded directory may no longer be needed.
		sweep = !slices.Equal(next.Keep, k.list.Keep)
	}
	waiting := len(k.ended)
	maps.DeleteFunc(k.ended, func(_, acked uint64) bool { return !sameTable || acked <= list.Index })
	if !sameTable || k.index == 0 || len(k.ended) != waiting || !slices.Equal(next.Keep, k.list.Keep) {
		k.unsaved = true
	}
	k.list, k.index, k.uploading = next, list.Index, uploading
	k.fallbacks, k.superseded = list.Fallbacks, list.Superseded
	d.released.Store(time.Now().UnixNano())
	return sweep
}

// staleAfter is how long the leader may be unreachable before its last list is considered stale. It
// is longer than an election.
const staleAfter = 15 * time.Second

// noteSilence records the current time if the leader has been silent for longer than staleAfter.
func (d *Dirs) noteSilence() {
	if d.LeaderSilence() > staleAfter {
		d.keeper.mu.Lock()
		defer d.keeper.mu.Unlock()
		d.keeper.silent = time.Now()
	}
}

// informed reports whether the host has an up-to-date list of needed directories. Without one,
// nothing expires and no job-written file is evicted.
func (d *Dirs) informed() bool {
	silence, table := d.LeaderSilence(), d.Table()
	k := &d.keeper
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case k.list.At.IsZero(): // no leader has ever sent a list
		return true
	case silence > staleAfter, k.index == 0 && k.list.follows(table):
		return false
	}
	// If the session survived the outage, the leader sends a list only if the list changed.
	return k.list.At.After(k.silent) || time.Since(k.silent) > staleAfter
}

// Acked records the Raft index at which the lease table recorded the end of a job that used the
// directory. Call it before Config.Unacked changes. It does no disk I/O.
func (d *Dirs) Acked(number, index uint64) {
	for _, root := range d.Roots() {
		d.forget(filepath.Join(root, model.JobID(number))) // a copy job or a hold may have changed it
	}
	d.released.Store(time.Now().UnixNano())
	table, k := d.Table(), &d.keeper
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.list.follows(table) && index > k.index {
		k.ended[number] = max(k.ended[number], index)
	}
}

// follows reports whether the list came from lease table t.
func (l *keepList) follows(t Table) bool { return !l.At.IsZero() && l.Table == t }

// SaveList persists the keep list if it has changed. The call can be delayed, because a restarted
// agent also retains the directories of jobs that ended after the saved list arrived.
func (d *Dirs) SaveList() error {
	k := &d.keeper
	k.saving.Lock()
	defer k.saving.Unlock()
	k.mu.Lock()
	list, unsaved := k.list, k.unsaved
	if unsaved {
		list.Keep = slices.AppendSeq(slices.Clone(list.Keep), maps.Keys(k.ended))
	}
	k.unsaved = false
	k.mu.Unlock()
	if !unsaved {
		return nil
	}
	slices.Sort(list.Keep)
	data, err := json.Marshal(list)
	if err == nil {
		err = durable.WriteFile(filepath.Join(d.DataDir, keepFile), data, 0o600)
	}
	if err != nil {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.unsaved = true
	}
	return err
}

// listed reports whether the keep list protects a directory, and whether the list came from the
// current lease table.
func (d *Dirs) listed(e entry) (protected, current bool) {
	table, k := d.Table(), &d.keeper
	k.mu.Lock()
	defer k.mu.Unlock()
	current = k.list.follows(table)
	if !current && time.Since(k.list.At) > retryRetention {
		return false, false
	}
	if _, found := slices.BinarySearch(k.list.Keep, e.job); found || k.ended[e.job] != 0 {
		return true, current
	}
	return current && k.index == 0 && !e.modified.Before(k.list.At), current
}

// needed reports whether a job, a hold, a copy job or an upload uses a directory, or may do so
// later.
func (d *Dirs) needed(e entry) bool {
	if d.isPinned(e.path) {
		return true
	}
	if e.job == 0 { // set aside, but other ranks of its job may still fetch from it
		e.job = numberOf(e.path)
		protected, _ := d.listed(e)
		return protected && readOrigin(e.path).KeepsAll && !d.isReplaced(e.path)
	}
	if d.InUse(e.job) {
		return true
	}
	unacked := d.Unacked(e.job) // read first, because an ack moves the protection to the list
	protected, current := d.listed(e)
	if protected || current {
		return protected || unacked
	}
	// Without a list, the host can only guess whether the job is about to start, or is queued for a retry.
	o := readOrigin(e.path)
	mayStart := time.Now().Before(o.Awaited)
	mayRetry := o.Retries && time.Since(e.ended) < retryRetention
	return mayStart || mayRetry
}

// isSettling reports whether a directory's job has just ended, and the directory is waiting for its
// upload or for the leader's next list.
func (d *Dirs) isSettling(e entry) bool {
	if time.Since(e.ended) > settleTime || e.job == 0 || d.InUse(e.job) {
		return false
	}
	unacked, table, k := d.Unacked(e.job), d.Table(), &d.keeper
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.list.follows(table) && (unacked || k.ended[e.job] != 0 || slices.Contains(k.uploading, e.job))
}

// isInTransit reports whether a copy job or an upload uses a directory, or has ended so recently
// that the directory still awaits the leader's next list.
func (d *Dirs) isInTransit(e entry) bool {
	if e.job == 0 { // set aside
		return d.isPinned(e.path)
	}
	// Check in the order in which a directory passes through these states, so that no change is missed.
	if _, caching := d.caching.Load(e.job); caching || d.isPinned(e.path) || d.InUse(e.job) || d.Unacked(e.job) {
		return true
	}
	k := &d.keeper
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.ended[e.job] != 0 || slices.Contains(k.uploading, e.job)
}
