package fetch

import (
	"cmp"
	"path"
	"slices"

	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/local/fetchplan"
	"rcd/cmd/rc/internal/local/staging"
)

// This file decides which of a volume's listed files to download.

// fileState is what a fetch knows about a listed file before the download.
type fileState struct {
	current    bool // the local copy is known to match
	unverified bool // the local copy has the same size and time, which may not prove a match
	named      bool // the user requested the file, its directory, or the weights beside it
	large      bool // the volume's version is larger than smallFile
	protected  bool // the local copy is a backup, or the path belongs to a downloaded checkpoint
	growingLog bool // see mayBeGrowingLog
	// changedLocally is set if the user has edited or deleted the local copy, while the volume's
	// file still has the size and time of the last transfer. mayDifferUnseen is set if the volume's
	// file may have changed anyway, because its size and time are not reliable; see
	// transfer.trusts.
	changedLocally, mayDifferUnseen bool
}

// verdict is what a fetch does with a listed file.
type verdict string

const (
	skip     verdict = "skip"     // count it as unchanged
	trust    verdict = "trust"    // count it as unchanged, although only a download could prove it
	omit     verdict = "omit"     // leave it on the host, and tell the user
	follow   verdict = "follow"   // download it, but use it only if it extends the local copy
	download verdict = "download" // download it; the planner protects local edits
)

func decide(f fileState) verdict {
	needsName := f.large || f.protected
	switch {
	case f.current:
		return skip
	case f.named:
		return download
	case f.growingLog:
		return follow
	case f.unverified && needsName:
		return trust
	case f.changedLocally && (needsName || !f.mayDifferUnseen):
		return skip
	case needsName:
		return omit
	}
	return download
}

// stateOf returns the fileState of a result. state is what locate has returned for it.
func (t *volumeTransfer) stateOf(r *result, state fetchplan.State) fileState {
	changedLocally := t.changedOnlyLocally(r)
	return fileState{
		current:         state == fetchplan.Present,
		unverified:      r.unverified != nil,
		named:           t.isNamed(r.name),
		large:           r.Bytes > smallFile,
		protected:       t.isHeld(r.name) || t.hasBackup(r),
		growingLog:      t.mayBeGrowingLog(r),
		changedLocally:  changedLocally,
		mayDifferUnseen: changedLocally && r.earlier != "" && !t.trusts(r, r.name),
	}
}

// selectChanged sets t.results to the files that need a download, and their directories.
func (t *volumeTransfer) selectChanged(listed []files.File) {
	needed, databases := map[string]bool{}, map[string]bool{}
	for _, f := range listed {
		databases[fetchplan.DatabaseOf(f.Path)] = true
	}
	for _, f := range slices.Backward(listed) { // contents before their directory
		f.JobID = staging.VolumeMark
		r := &result{File: f, name: f.Path}
		if why := staging.Refusal(f.Path); why != "" {
			t.report.refuse(f, why)
			continue
		}
		if f.Mode.IsDir() {
			if needed[r.name] {
				needed[path.Dir(r.name)] = true
				t.results = append(t.results, r)
			}
			continue
		}
		state, at := t.locate(r)
		t.refreshSource(r, cmp.Or(at, r.earlier))
		if state == fetchplan.Present && t.isPartOfDatabase(r, at, databases) {
			// Include the file although it needs no download. The planner handles a database and
			// its journals together, so it must know which of them are current.
			t.results = append(t.results, r)
			continue
		}
		switch verdict := decide(t.stateOf(r, state)); verdict {
		case skip:
			t.report.Unchanged++
		case trust:
			t.report.Unchanged++
			last := t.ledger.Get(t.to.Absolute(r.earlier))
			if t.isFinal(r) && last.Contents != "" && !last.Final && t.hasBackup(r) {
				t.unverified = append(t.unverified, r.name)
			}
		case omit:
			t.omitted = append(t.omitted, r)
		case follow, download:
			r.follows = verdict == follow
			needed[path.Dir(r.name)] = true
			t.results = append(t.results, r)
		}
	}
	slices.Reverse(t.results)
	slices.Reverse(t.unverified)
}

// isPartOfDatabase reports whether a result is a SQLite journal, or a database that has a journal
// in the volume or locally. at is the path of its local copy, and databases contains the names for
// which the volume has a journal.
func (t *volumeTransfer) isPartOfDatabase(r *result, at string, databases map[string]bool) bool {
	wasFetched := func(journal string) bool { return t.ledger.Get(t.to.Absolute(journal)).Contents != "" }
	return databases[r.name] || fetchplan.DatabaseOf(r.name) != "" || slices.ContainsFunc(fetchplan.Journals(at), wasFetched)
}

// changedOnlyLocally reports whether the user has edited or deleted the local copy of r, while the
// volume still contains the version that rc last transferred. Such a file needs no download. An
// explicit rc fetch restores deleted files, so a deletion counts only in an automatic fetch.
func (t *volumeTransfer) changedOnlyLocally(r *result) bool {
	if t.isNamed(r.name) || r.unverified != nil || t.Force {
		return false
	}
	edited, automatic := r.earlier != "", t.Limit > 0
	return (edited || automatic) && t.ledger.Get(t.to.Absolute(r.name)).IsOfVersion(r.Bytes, r.Modified)
}

// dropKnownVersions discards the downloads whose contents equal the version that rc last
// transferred, if the user has since changed the local copy. The download has confirmed that the
// change is only local; see changedOnlyLocally.
func (t *volumeTransfer) dropKnownVersions() {
	t.results = slices.DeleteFunc(t.results, func(r *result) bool {
		last := t.ledger.Get(t.to.Absolute(r.name))
		if r.state != fetchplan.Staged || r.contents != last.Contents || !t.changedOnlyLocally(r) {
			return false
		}
		last.Submit, last.Final = t.to.Submit, t.isFinal(r)
		t.ledger.Put(t.to.Absolute(r.name), last)
		t.report.Unchanged++
		return true
	})
}
