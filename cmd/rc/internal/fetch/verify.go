package fetch

import (
	"io/fs"
	"time"

	"rcd/cmd/rc/internal/local/fetchplan"
	"rcd/cmd/rc/internal/local/ledger"
)

// This file decides when a matching size and modification time prove that a local copy is current.
// A match is not always proof, because a job can change a file without changing either value, for
// example through a memory map. Without proof, the file is downloaded again and compared. That
// download reuses the data of the local copy, so an unchanged large file costs a checksum on both
// sides, but no transfer.

// clockSkew is how far a host's clock may be behind that of the controllers.
const clockSkew = time.Minute

// unverifiedCopy is a local file that has a result's size and time, but perhaps not its contents.
type unverifiedCopy struct {
	state fetchplan.State // the result's state if the contents turn out to match
	at    string
}

// hasEnded reports whether the job that wrote r had finished when this fetch listed its files.
func (t *transfer) hasEnded(r *result) bool { return t.ended || t.endedMembers[r.JobID] }

// isFinal reports whether this fetch reads a version of the result that its job can no longer change.
func (t *transfer) isFinal(r *result) bool {
	// A job that is marked as lost may still be running, and any results stored for it are only a
	// snapshot from rc save.
	if !t.hasEnded(r) || t.Saved || t.lost {
		return false
	}
	// A volume's file that was modified after this job finished comes from another job. Compare
	// whole seconds, because the API truncates finish times to seconds, and many jobs save a
	// checkpoint in their last second.
	writtenByLaterJob := t.fromVolume && r.Modified.Truncate(time.Second).After(t.finishedAt)
	return !writtenByLaterJob
}

// trusts reports whether a local file with the same size and modification time as r can be assumed
// to have the same contents, without downloading r to compare them.
func (t *transfer) trusts(r *result, local string) bool {
	if r.Target != "" {
		return true
	}
	last := t.ledger.Get(t.to.Absolute(local))
	if t.fromVolume && last.Uploaded.Version == ledger.VersionOf(r.Bytes, r.Modified) {
		// The volume's file has the size and time with which rc uploaded it, so no job has changed
		// it. A job's first write would have changed the modification time, even through a memory
		// map.
		return true
	}
	if last.Submit == t.to.Submit {
		// --watch compares contents only in its last fetch, after the job has finished. Otherwise,
		// it would reread every checkpoint each time it polls.
		willFetchAgain := t.Repeats && !t.hasEnded(r)
		return last.Final || willFetchAgain
	}
	// Trust the copy of a volume's file that was last modified before this job was submitted.
	// Otherwise, each job's fetch would download all the files that earlier jobs left in the
	// volume.
	predatesJob := r.Modified.Before(t.job.SubmittedAt.Add(-clockSkew))
	return t.fromVolume && last.Final && predatesJob
}

// confirm compares a downloaded result with its unverified copy. If they are equal, it discards the
// download, so that the local file is neither replaced nor reported as fetched.
func (t *transfer) confirm(r *result) {
	if r.unverified == nil || r.state != fetchplan.Staged {
		return
	}
	local, info := t.to.inspect(r.unverified.at)
	if local.Contents != r.contents {
		return
	}
	// If this fails, the download is deleted later along with the staging directory.
	_ = t.to.root.Remove(r.at)
	r.state, r.at = r.unverified.state, r.unverified.at
	t.ledger.Put(t.to.Absolute(r.at), t.recordOf(r, info, true))
}

// recordOf returns the ledger record for a result at r.at. info is nil if the file is unreadable.
// identical means that the path had these contents before the fetch.
func (t *transfer) recordOf(r *result, info fs.FileInfo, identical bool) ledger.Record {
	next := ledger.Record{Contents: r.contents, Submit: t.to.Submit, At: time.Now(), Final: t.isFinal(r), Original: identical}
	if last := t.ledger.Get(t.to.Absolute(r.at)); identical && last.Contents == r.contents {
		next.Original, next.At = last.Original, last.At
	}
	if t.fromVolume {
		next.Source = t.sourceOf(r)
	}
	if info != nil {
		next.Stamps = stampsOf(r, info)
	}
	if r.wasEdited() {
		next.Contents, next.Stamps, next.Final = r.original, "", false
	}
	return next
}
