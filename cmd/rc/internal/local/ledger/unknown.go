package ledger

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"rcd/cmd/rc/internal/local/localchanges"
	"rcd/filecopy"
	"rcd/internal/files/checkpoint"
	"rcd/internal/files/worktree"
)

// Local weights that the ledger does not know are either an addition, or replace the weights of a
// job that was never fetched. This file asks the host. It asks once for each local version, because
// the user cannot have meant to discard what a job writes afterwards.

// addedKey returns the ledger key for the version of a local file that has replaced nothing.
func addedKey(local string) string { return "added " + local }

func (c OutputDir) addedRecord(e worktree.Entry) Record {
	return Record{Stamps: fmt.Sprint(e.Size, e.Modified, e.Changed, " ", c.volume)}
}

// isUnknown reports whether the user has written local weights that the volume may or may not have.
func (c OutputDir) isUnknown(e worktree.Entry) bool {
	if !e.Mode.IsRegular() || !checkpoint.IsWeights(e.Path, e.Size) || c.volumeHas(e.Path) || c.isConflictCopy(e.Path) {
		return false
	}
	last := c.ledger.Get(c.absolute(e.Path))
	isTransferred := last.hasLocalVersion(e.Size, e.Modified) && !last.wasRestored(e.Changed)
	return !isTransferred && c.ledger.Get(addedKey(c.absolute(e.Path))) != c.addedRecord(e)
}

// lookUp records for each unknown file among local whether the volume has another version.
func (c OutputDir) lookUp(local []worktree.Entry, list localchanges.VolumeLister) error {
	local = slices.DeleteFunc(slices.Clone(local), func(e worktree.Entry) bool { return !c.isUnknown(e) })
	if len(local) == 0 {
		return nil
	}
	var names []string
	for _, e := range local {
		names = append(names, e.Path)
	}
	began := time.Now()
	listed, err := list(names)
	if err != nil {
		// The name and time let the user ignore this error without ignoring the next change.
		newest := slices.MaxFunc(local, func(a, b worktree.Entry) int { return cmp.Compare(a.Changed, b.Changed) })
		written := time.Unix(0, max(newest.Changed, newest.Modified)).Format(time.DateTime)
		return fmt.Errorf("your %q from %s may replace a file on the host: %w", newest.Path, written, err)
	}
	onHost := map[string]filecopy.OfferedFile{}
	for _, f := range listed {
		onHost[f.Path] = f
	}
	for _, e := range local {
		// The same size and time indicate a copy that the ledger has missed, or the volume itself.
		if f, exists := onHost[e.Path]; exists && (f.Size != e.Size || f.Modified.UnixNano() != e.Modified) {
			c.ledger.Put(WeightsKey(c.dir, e.Path), Record{Size: f.Size, At: began, Listed: ListedFile{Dir: c.volume, Modified: f.Modified.UnixNano()}})
		} else {
			c.ledger.Put(addedKey(c.absolute(e.Path)), c.addedRecord(e))
		}
	}
	c.ledger.Save()
	return nil
}
