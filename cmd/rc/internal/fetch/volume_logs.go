package fetch

import (
	"slices"

	"rcd/cmd/rc/internal/fetchplan"
	"rcd/cmd/rc/internal/mirror"
)

// This file lets --watch keep updating a log that has outgrown the size limit for automatic
// downloads. Appending loses nothing, so it is safe even if the local copy is a backup. Only a
// download can show whether the file has merely grown or was rewritten.

// maxLogGrowth is how far a followed log may be ahead of its local copy. It keeps --watch from
// downloading a large checkpoint that it first saw while the job was writing it.
const maxLogGrowth = 100 << 20

// mayBeGrowingLog reports whether a file that would normally be downloaded only by name may be a
// log that has grown, so that --watch should download it anyway.
func (t *volumeTransfer) mayBeGrowingLog(r *result) bool {
	if !t.Repeats || r.earlier == "" || (r.Bytes <= smallFile && !t.hasBackup(r)) {
		return false
	}
	last := t.ledger.get(t.to.absolute(r.earlier))
	info, err := t.to.root.Lstat(r.earlier)
	if err != nil || last.Source.Dir != t.volume.Dir || last.Source.Rewritten {
		return false
	}
	if t.isHeld(r.name) && (last.Source.Named || info.Size() <= smallFile) {
		// Next to downloaded weights, continue only with a log that is already being followed.
		return false
	}
	// Size and time match, but the last round of --watch must still compare a followed log.
	if r.unverified != nil {
		return last.Source.Appended
	}
	growth := r.Bytes - info.Size()
	return growth > 0 && growth <= maxLogGrowth && (info.Size() <= smallFile || last.Source.Appended)
}

// dropRewritten discards each download of a presumed log unless it begins with the contents of the
// local copy. It marks such files as rewritten, so that they are not tried again.
func (t *volumeTransfer) dropRewritten() {
	t.results = slices.DeleteFunc(t.results, func(r *result) bool {
		if !r.follows || r.state != fetchplan.Staged {
			return false
		}
		last := t.ledger.get(t.to.absolute(r.earlier))
		local, _ := t.to.inspect(r.earlier)
		start, err := mirror.ContentsOf(t.to.root, r.at, local.Size)
		if err == nil && start == local.Contents && start == last.Contents {
			r.extends = start
			return false
		}
		last.Source.Rewritten = true
		t.ledger.put(t.to.absolute(r.earlier), last)
		t.omitted = append(t.omitted, r)
		return true
	})
}
