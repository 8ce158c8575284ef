package fetch

import (
	"fmt"
	"path"
	"time"
)

// This file records which volume each local copy came from, because a fetch may move a copy to the
// trash only if that same volume has lost the file.

// clearedKey returns the ledger key for the last time that the user cleared a path in a volume.
func clearedKey(dir, below string) string { return "cleared " + path.Join(dir, below) }

// KeepLocalCopies makes later fetches keep the files that any project on this machine has
// downloaded so far from a path in a volume. dir is the volume's expanded directory, and below is a
// clean path in it, or "." for everything.
//
// Call it before rc deletes or forgets the volume's files, and do not proceed after an error. Call it
// again after a deletion, to cover downloads that were in progress.
func KeepLocalCopies(dir, below string) error {
	l := newLedger()
	l.put(clearedKey(dir, below), record{At: time.Now()})
	if l.save(); l.store != "" && len(l.unsaved) > 0 {
		return fmt.Errorf("cannot write to %q, where rc records that local files must be kept; free some disk space, or correct its permissions", l.store)
	}
	return nil
}
