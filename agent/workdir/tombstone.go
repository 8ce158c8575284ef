package workdir

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"rcd/internal/disk/durable"
	"rcd/internal/disk/room"
)

// A tombstone records when and why a job's directory was deleted, so that a copy job can tell the
// user. All tombstones share one file, because separate files would each use a block of a nearly
// full disk.

const (
	tombstoneFile = "deleted.jsonl"
	// maxTombstones is the size in bytes at which the older half of the file is dropped: 20,000 tombstones.
	maxTombstones = 2 << 20
)

// cause is why a directory is deleted. The values are stored.
type cause string

const (
	causeExpired   cause = "expired"   // the retention period ended
	causePurged    cause = "purged"    // see Dirs.Purge
	causeUnstarted cause = "unstarted" // the job never started
	causeFetched   cause = "fetched"   // space was needed, and the owner has downloaded the results
	causeFull      cause = "full"      // space was needed; version 0.10.0 also removed results for it
	causeReplaced  cause = "replaced"  // a later attempt received the files
	causeOwner     cause = "owner"     // see Dirs.Delete
	causeAdmin     cause = "admin"
)

type tombstone struct {
	Table
	Job   uint64    `json:"job"`
	At    time.Time `json:"at"`
	Cause cause     `json:"cause"`
}

// message tells the job's owner about the deletion.
func (t tombstone) message(host string) string {
	return fmt.Sprintf("host %s deleted the directory of the job on %s, because %s", host, dateOf(t.At), t.Cause.text())
}

// addTombstone records a deletion. The caller holds d.removing.
func (d *Dirs) addTombstone(t tombstone) error {
	line, err := json.Marshal(t)
	if err != nil {
		return err
	}
	path := filepath.Join(d.DataDir, tombstoneFile)
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	// Write the newline first, so that a previously truncated line cannot corrupt this one.
	_, err = f.Write(append([]byte("\n"), line...))
	info, statErr := f.Stat()
	if err := cmp.Or(err, statErr, f.Close()); err != nil || info.Size() < maxTombstones {
		return err
	}
	all, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return durable.WriteFile(path, all[len(all)/2:], 0o600)
}

// lastTombstone returns the newest tombstone of a job.
func (d *Dirs) lastTombstone(j Job) (tombstone, bool) {
	t, found := d.lastTombstones(j.Cluster, map[uint64]bool{j.Number: true})[j.Number]
	return t, found
}

// lastTombstones returns the newest tombstone of each of the jobs that has one.
func (d *Dirs) lastTombstones(cluster string, jobs map[uint64]bool) map[uint64]tombstone {
	all, _ := os.ReadFile(filepath.Join(d.DataDir, tombstoneFile)) // missing until the first deletion
	last := map[uint64]tombstone{}
	for line := range bytes.Lines(all) {
		// Find the number first, because decoding every line is slow.
		_, rest, _ := bytes.Cut(line, []byte(`"job":`))
		digits, _, _ := bytes.Cut(rest, []byte(","))
		number, err := strconv.ParseUint(string(digits), 10, 64)
		var t tombstone
		if err == nil && jobs[number] && json.Unmarshal(line, &t) == nil && t.Cluster == cluster {
			last[number] = t
		}
	}
	return last
}

// Deleted reports whether a job's files were deleted, with a message for the user. ran means that
// the job's program is known to have started here. If ran is false, a missing directory may not
// have been created yet, and deletions under another lease table generation are ignored.
func (d *Dirs) Deleted(j Job, host string, ran bool) (room.Deleted, bool) {
	dir, generation := d.Path(j), d.Table().Generation
	if o, exists := d.settledOrigin(dir); exists {
		why := "its disk was nearly full"
		if o.Serves {
			why = "each start of a service has its own copy"
		} else if o.Outputs {
			why = "they included outputs of earlier jobs, which --mirror has sent"
		} else if o.StrippedFor == causeExpired {
			why = "the time for which it keeps the other files was over (keep_directories)"
		}
		message := fmt.Sprintf("host %s deleted all but the results of the job on %s, because %s", host, dateOf(o.Stripped), why)
		return room.Deleted{Dir: dir, Message: message}, !o.Stripped.IsZero() && o.Cluster == j.Cluster && (ran || o.StrippedIn == generation)
	}
	gone := room.Deleted{Dir: dir, All: true, Message: fmt.Sprintf("host %s no longer has the directory of the job, and no record of deleting it", host)}
	t, found := d.lastTombstone(j)
	if !found {
		return gone, ran
	}
	gone.Message = t.message(host)
	ranInThisGeneration := t.Generation == generation && t.Cause != causeUnstarted
	return gone, ran || ranInThisGeneration
}

// settledOrigin returns a directory's origin and whether the directory exists. It takes d.names,
// because cleanup may have found the directory unused just before the caller's job began, and may
// be about to remove it or mark it as stripped (reduced to its results). A caller that missed the
// mark would go on to call Create, which replaces a stripped directory and so destroys its results.
func (d *Dirs) settledOrigin(dir string) (o origin, exists bool) {
	d.names.Lock()
	defer d.names.Unlock()
	return readOrigin(dir), isDir(dir)
}

// Stripped reports whether a directory's inputs were deleted, so that no job can start in it.
func (d *Dirs) Stripped(j Job) bool {
	o, _ := d.settledOrigin(d.Path(j))
	return !o.Stripped.IsZero()
}

func dateOf(t time.Time) string { return t.UTC().Format("2006-01-02 at 15:04 UTC") }

func (c cause) text() string {
	switch c {
	case causeExpired:
		return "the time for which it keeps those of finished jobs was over"
	case causePurged:
		return "its operator has limited how long it keeps results (keep_directories)"
	case causeFetched:
		return "it needed disk space and the owner had fetched all the results"
	case causeReplaced:
		return "a later attempt had got its files"
	case causeOwner:
		return "its owner ran rc files --delete"
	case causeAdmin:
		return "an administrator ran rc files --delete"
	}
	return "its disk was nearly full"
}
