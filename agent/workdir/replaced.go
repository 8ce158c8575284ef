package workdir

import (
	"cmp"
	"path/filepath"
	"slices"
	"strings"

	"rcd/model"
)

// Once a later attempt has received a directory's files, the leader lists the directory as a
// fallback, and eventually as superseded. The host does not persist these lists, because a fallback
// can become the last copy at any time.

// lastRun identifies the last attempt that was started in a directory.
type lastRun struct {
	Generation uint64 `json:"generation"`
	Job        uint64 `json:"job"` // in a multi-node job, this rank's job number
	Lease      uint64 `json:"lease"`
}

// NotRun restores the previous origin.Run if the attempt passed to Describe never started.
func (d *Dirs) NotRun(number, lease uint64) {
	d.updateOrigin(number, func(o *origin) {
		if o.Run.Lease == lease {
			o.Run = o.RunBefore
		}
	})
}

// numberOf returns the job number in a directory's name, even if it was set aside.
func numberOf(dir string) uint64 {
	name, old := strings.CutPrefix(filepath.Base(dir), oldPrefix)
	if old {
		name = name[:max(strings.LastIndex(name, "-"), 0)]
	}
	number, _ := model.ParseJobID(name)
	return number
}

// runIn returns the last attempt that ran in dir. Older agents recorded only the first attempt, so
// it falls back to that.
func (o *origin) runIn(dir string) lastRun {
	return cmp.Or(o.Run, lastRun{Generation: o.Generation, Job: numberOf(dir), Lease: o.Lease})
}

// listedAs reports whether the leader lists a directory as a fallback or as superseded. The lease
// must match exactly, because an older directory may contain work that no later attempt received.
func (d *Dirs) listedAs(dir string) (fallback, superseded bool) {
	k := &d.keeper
	k.mu.Lock()
	table := k.list.Table
	fallbacks, older := k.fallbacks, k.superseded
	k.mu.Unlock()
	if len(fallbacks)+len(older) == 0 || table != d.Table() {
		return false, false
	}
	o := readOrigin(dir)
	run := o.runIn(dir)
	if table != (Table{o.Cluster, run.Generation}) {
		return false, false
	}
	old := model.OldDirectory{Number: numberOf(dir), Lease: run.Lease}
	return slices.Contains(fallbacks, old), slices.Contains(older, old)
}

// isReplaced reports whether a later attempt received the directory's files, so it is not a last
// copy.
func (d *Dirs) isReplaced(dir string) bool {
	fallback, superseded := d.listedAs(dir)
	return fallback || superseded
}

// pin protects a directory from eviction and expiry while it is being read.
func (d *Dirs) pin(dir string) (unpin func()) {
	k := &d.keeper
	k.mu.Lock()
	defer k.mu.Unlock()
	k.pinned = append(k.pinned, dir)
	return func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		i := slices.Index(k.pinned, dir)
		k.pinned = slices.Delete(k.pinned, i, i+1)
	}
}

func (d *Dirs) isPinned(dir string) bool {
	k := &d.keeper
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.Contains(k.pinned, dir)
}
