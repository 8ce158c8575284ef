package model

import (
	"fmt"
	"time"

	"rcd/internal/text/textfmt"
)

// Unsaved is the reason why the controllers do not have a copy of a job's result files.
type Unsaved uint8

// The values are persisted, so only add new ones at the end. Hosts report the values up to
// UnsavedDeleted when an upload fails.
const (
	UnsavedFailed     Unsaved = 1 // any other error; the agent's log has the details
	UnsavedTooLarge   Unsaved = 2
	UnsavedShareUsed  Unsaved = 3
	UnsavedNoRoom     Unsaved = 4 // on the controllers
	UnsavedUnreadable Unsaved = 5
	UnsavedChanged    Unsaved = 6 // a file has changed while it was read
	UnsavedDeleted    Unsaved = 7 // the host no longer has the directory
	UnsavedHostLost   Unsaved = 8
	UnsavedOldHost    Unsaved = 9
	UnsavedEvicted    Unsaved = 10 // the controllers deleted the last copy to free space
	UnsavedHostAway   Unsaved = 11 // only in a WorkNote and a FetchFault
)

var unsavedCauses = [...]struct{ code, text string }{
	UnsavedFailed:     {"failed", "the upload has failed, see the log of the agent"},
	UnsavedTooLarge:   {"too_large", "they are larger than max_bundle_bytes"},
	UnsavedShareUsed:  {"share_used", "the results of the owner use their half of max_bundle_share_bytes"},
	UnsavedNoRoom:     {"no_room", "the controllers have no room for them"},
	UnsavedUnreadable: {"unreadable", "the user of the job cannot read one of the files"},
	UnsavedChanged:    {"changed", "a file has changed while it was read"},
	UnsavedDeleted:    {"deleted", "the host no longer has them"},
	UnsavedHostLost:   {"host_lost", "the host was lost"},
	UnsavedOldHost:    {"old_host", "the host or the cluster had an older version of rcd"},
	UnsavedEvicted:    {"evicted", "the host had deleted them, and the controllers needed their room for unfinished jobs"},
	UnsavedHostAway:   {"host_away", "the host was not in contact"},
}

func (u Unsaved) known() bool { return u != 0 && int(u) < len(unsavedCauses) }

// String returns the code in the API, or "" for 0.
func (u Unsaved) String() string {
	if !u.known() {
		return ""
	}
	return unsavedCauses[u].code
}

// Text returns the cause in words that can follow "because", or "" for 0.
func (u Unsaved) Text() string {
	if !u.known() {
		return ""
	}
	return unsavedCauses[u].text
}

// ParseUnsaved converts an API code from Unsaved.String back to its value. It returns UnsavedFailed
// for an unknown code.
func ParseUnsaved(code string) Unsaved {
	for u := range unsavedCauses {
		if unsavedCauses[u].code == code {
			return Unsaved(u)
		}
	}
	return UnsavedFailed
}

// Final reports whether the failure is permanent, so the upload is not retried.
func (u Unsaved) Final() bool { return u >= UnsavedDeleted }

// MaxWorkNotes is how many notes about missing or replaced files a job keeps (Work.Notes).
const MaxWorkNotes = 8

// NoteKind says how an attempt's starting files differed from what the owner would expect. The
// comments on its values refer to fields of WorkNote.
type NoteKind uint8

// The kinds are persisted: append only.
const (
	NoteUnsaved  NoteKind = 1 // the attempt started without the latest results of this job or of Source
	NoteLost     NoteKind = 2 // no controller had the stored results
	NoteOldHost  NoteKind = 3 // Host started the attempt, but is too old to fetch results
	NoteRestored NoteKind = 4 // a backup was restored, so files written since may be missing
	NoteReplaced NoteKind = 5 // other jobs' results overwrote Count submitted files
	// NoteUnreported means that an earlier attempt on Host was lost, at WrittenAtMS, before the
	// host reported its start. Its program may have run and written files that this attempt lacks.
	NoteUnreported NoteKind = 6
	NoteRest       NoteKind = 7 // like NoteUnsaved, but only for files outside the --results paths
	// NoteMissing means that a job or path requested with --from provided no files. Count is the
	// number of other such paths that have no note of their own.
	NoteMissing NoteKind = 8
)

// WorkNote tells the owner that an attempt started with different files than expected. It stores no
// formatted message, so rewording a message does not change the hash by which controllers compare
// their state.
type WorkNote struct {
	Kind    NoteKind `cbor:"1,keyasint"`
	Attempt uint32   `cbor:"2,keyasint"` // from 1
	AtMS    int64    `cbor:"3,keyasint"`
	// Source is the job whose results are missing, or 0 for this job. Count is the number of such
	// jobs.
	Source uint64 `cbor:"4,keyasint,omitempty"`
	Count  uint32 `cbor:"5,keyasint,omitempty"`
	// Host is where the missing results were written, and WrittenAtMS is when the writing ended.
	// Cause is why they were not stored on the controllers, or 0 if the job did not wait for their
	// upload.
	Host        string  `cbor:"6,keyasint,omitempty"`
	WrittenAtMS int64   `cbor:"7,keyasint,omitempty"`
	Cause       Unsaved `cbor:"8,keyasint,omitempty"`
	// VersionAtMS is set if the attempt started with an older copy of the results instead. It is
	// the time at which that copy was stored.
	VersionAtMS int64 `cbor:"9,keyasint,omitempty"`
	// LostMS is how much runtime went into the missing files, up to the last contact with Host, or
	// 0 if that is unknown. RestLostMS is the same for the files outside the --results paths, and
	// is set only if those files lost more work than LostMS.
	LostMS     int64 `cbor:"845,keyasint,omitempty"`
	RestLostMS int64 `cbor:"846,keyasint,omitempty"`
	// Missing is the requested path that provided no files, and Nearest is the most similar path
	// that exists. Only the job's owner may see these paths.
	Missing *SourcePath `cbor:"870,keyasint,omitempty"`
	Nearest string      `cbor:"871,keyasint,omitempty"`
}

// Text returns the note as a sentence without a period. It omits file names, so it can be shown to
// any user.
func (n *WorkNote) Text() string { return n.TextFor(false) }

// TextFor is like Text, but includes file names if owner is true.
func (n *WorkNote) TextFor(owner bool) string {
	attempt := fmt.Sprint("attempt ", n.Attempt)
	switch n.Kind {
	case NoteUnsaved:
		return attempt + " " + n.unsavedText()
	case NoteRest:
		return "outside of the paths of --results, " + attempt + " " + n.unsavedText()
	case NoteLost:
		return fmt.Sprintf("%s started without the results of %s, because no controller has them any more", attempt, n.age(n.WrittenAtMS))
	case NoteOldHost:
		return fmt.Sprintf("%s started without the results of %s, because host %s has an older version of rcd", attempt, n.age(n.WrittenAtMS), n.Host)
	case NoteRestored:
		return fmt.Sprintf("%s started after a restore of the cluster; it lacks what the job may have written since the backup, which has its state of %s", attempt, n.age(n.WrittenAtMS))
	case NoteUnreported:
		return fmt.Sprintf("%s lacks what the job may have written on host %s, where an attempt was lost %s, before its start was reported", attempt, n.Host, n.age(n.WrittenAtMS))
	case NoteMissing:
		return attempt + " " + n.missingText(owner)
	case NoteReplaced:
		return fmt.Sprintf("in %s, the results of other jobs replaced %s of --sync", attempt, textfmt.Count(int(n.Count), "file"))
	}
	return attempt + " has a note that this version of rc does not know"
}

func (n *WorkNote) unsavedText() string {
	writer := "it"
	if n.Source != 0 {
		writer = JobID(n.Source)
	}
	text := fmt.Sprintf("started without the files that %s wrote on host %s", writer, n.Host)
	if n.LostMS == 0 { // for a lost host, WrittenAtMS is when rc gave up on it, not the last write
		text += " until " + n.age(n.WrittenAtMS)
	}
	if n.VersionAtMS != 0 {
		text = fmt.Sprintf("started with the results of %s, and without what %s wrote on host %s after that", n.age(n.VersionAtMS), writer, n.Host)
	}
	if n.Cause == 0 {
		text += ", because it did not wait for their upload"
	} else {
		text += ", because " + n.Cause.Text()
	}
	if n.LostMS != 0 || n.RestLostMS != 0 {
		text += "; it has lost " + inSeconds(n.LostMS) + " of work"
	}
	if n.RestLostMS != 0 {
		text += ", and " + inSeconds(n.RestLostMS) + " outside of the paths of --results"
	}
	if n.Count > 1 {
		text += fmt.Sprintf("; the results of %s are incomplete, too", textfmt.Count(int(n.Count-1), "other job"))
	}
	return text
}

// age formats a time relative to the attempt's start, such as "5m earlier".
func (n *WorkNote) age(atMS int64) string {
	return inSeconds(n.AtMS-atMS) + " earlier"
}

// inSeconds formats a duration in whole seconds, at least one.
func inSeconds(ms int64) string {
	return FormatDuration((time.Duration(max(ms, 1000)) * time.Millisecond).Round(time.Second))
}
