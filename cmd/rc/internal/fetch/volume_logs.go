package fetch

import (
	"slices"

	"rcd/cmd/rc/internal/local/fetchplan"
	"rcd/cmd/rc/internal/local/mirror"
)

// This file lets --watch keep updating ("follow") a log that has outgrown the size limit for
// automatic downloads. Appending loses no data, so it is safe even for a local copy that rc would
// not overwrite (see isBackup). Only a download can show whether the file has merely grown or was
// rewritten.

// maxLogGrowth is how many bytes larger than its local copy a file may be and still count as a
// growing log. Without this limit, --watch would download a large checkpoint that it had first
// fetched while the file was still small and incomplete.
const maxLogGrowth = 100 << 20

// mayBeGrowingLog reports whether a file that would normally be downloaded only by name may be a
// log that has grown, so that --watch should download it anyway.
func (t *volumeTransfer) mayBeGrowingLog(r *result) bool {
	if !t.Repeats || r.earlier == "" || (r.Bytes <= smallFile && !t.hasBackup(r)) {
		return false
	}
	last := t.ledger.Get(t.to.Absolute(r.earlier))
	info, err := t.to.root.Lstat(r.earlier)
	if err != nil || last.Source.Dir != t.volume.Dir || last.Source.Rewritten {
		return false
	}
	if t.isHeld(r.name) && (last.Source.Named || info.Size() <= smallFile) {
		// The file counts as part of a downloaded checkpoint, so do not start treating it as a log.
		// The condition exempts a large local copy that the user never fetched by name, because
		// that can be a log that --watch is already appending to.
		return false
	}
	// The local copy has the same size and time, which does not prove that it is current. If
	// --watch has been appending to it, download the file once more to compare the contents.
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
		last := t.ledger.Get(t.to.Absolute(r.earlier))
		local, _ := t.to.inspect(r.earlier)
		start, err := mirror.ContentsOf(t.to.root, r.at, local.Size)
		if err == nil && start == local.Contents && start == last.Contents {
			r.extends = start
			return false
		}
		last.Source.Rewritten = true
		t.ledger.Put(t.to.Absolute(r.earlier), last)
		t.omitted = append(t.omitted, r)
		return true
	})
}
