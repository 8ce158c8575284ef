package fetch

import (
	"slices"

	"rcd/cmd/rc/internal/fetchplan"
	"rcd/cmd/rc/internal/mirror"
)

// This file lets --watch follow a log beyond the size of a small file. Appending loses nothing, so
// it is also safe for a backup. Only a download shows whether a file has merely grown.

// maxLogGrowth is how far a followed log may be ahead of its local copy. It keeps --watch from
// downloading a large checkpoint that it first saw while the job was writing it.
const maxLogGrowth = 100 << 20

// mayBeGrowingLog reports whether to download a large file that the user has not named.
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
		return false // only a file that is already being followed continues beside weights
	}
	if r.unverified != nil { // the last round compares the log
		return last.Source.Appended
	}
	growth := r.Bytes - info.Size()
	return growth > 0 && growth <= maxLogGrowth && (info.Size() <= smallFile || last.Source.Appended)
}

// dropRewritten discards the downloads of supposed logs that do not begin with the local copy.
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
