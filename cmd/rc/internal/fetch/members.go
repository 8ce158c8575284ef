package fetch

import (
	"os"
	"path/filepath"

	"rcd/cmd/rc/internal/local/ledger"
)

// A host may evict a fetched member while the rest of its array still runs. The ledger remembers
// those members, so that later fetches of the array do not fail.

func (t *transfer) memberDir(id string) string { return filepath.Join(t.Here, t.id, id) }

// recordMembers marks the finished members as fetched. Call it only if no file failed or was
// postponed.
func (t *transfer) recordMembers() {
	for _, m := range t.members.Members {
		finished := m.FinishedAt != nil
		t.complete[m.JobID] = finished
		if finished && len(t.Paths) == 0 && !t.Saved {
			t.ledger.Put(t.memberDir(m.JobID), ledger.Record{Submit: t.submitID()})
		}
	}
	t.ledger.Save()
}

// fetchedMembers returns the members that were fetched completely, and whose directories still exist.
func (t *transfer) fetchedMembers() map[string]bool {
	fetched := map[string]bool{}
	for _, m := range t.members.Members {
		dir := t.memberDir(m.JobID)
		_, err := os.Lstat(dir)
		present := err == nil || t.job.Volumes.HasOutputs() // a member that writes only to a volume has no directory
		if present && t.ledger.Get(dir).Submit == t.submitID() {
			fetched[m.JobID] = true
		}
	}
	return fetched
}
