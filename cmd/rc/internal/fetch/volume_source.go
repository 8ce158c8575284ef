package fetch

import (
	"path"
	"strconv"
	"strings"

	"rcd/cmd/rc/internal/local/fetchplan"
	"rcd/cmd/rc/internal/local/ledger"
	"rcd/internal/files/checkpoint"
)

// This file records which volume each local copy came from, because a fetch may move a copy to the
// trash only if the file was deleted from that same volume.

// newSource returns the source of a result that has just been written to r.at, or compared with it.
func (t *volumeTransfer) newSource(r *result) ledger.Source {
	last := t.ledger.Get(t.to.Absolute(r.at))
	s := ledger.Source{Dir: t.volume.Dir, Host: r.Host, Inode: t.inodes[r.Host], Moves: t.volume.moves, Listed: t.listedAt}
	s.Changed = ledger.ChangeTime(t.to.Absolute(r.at))
	if r.at != r.name {
		s.Name = strconv.Quote(r.name)
	}
	replacesFile := !r.moved || t.input.Local[r.at].Kind != fetchplan.Absent
	if replacesFile {
		s.Live = last.Source.Live
		if t.isNamed(r.name) || r.appended || r.contents == last.Contents {
			s.Named, s.Part, s.Depth = last.Source.Named, last.Source.Part, last.Source.Depth
		}
	}
	s = t.withNaming(s, r)
	s.Appended = r.appended
	if r.contents == last.Contents {
		s.Appended = last.Source.Appended
	}
	return s
}

// withNaming returns s with Named, Part, Depth and Live updated to reflect how the user has
// requested r in this fetch.
func (t *volumeTransfer) withNaming(s ledger.Source, r *result) ledger.Source {
	isWeights := checkpoint.IsWeights(r.name, r.Bytes)
	s.Live = s.Live && !isWeights
	if !t.isNamed(r.name) {
		return s
	}
	dir := path.Dir(r.name)
	s.Named, s.Part = true, t.volume.named[r.name] == nil
	if unit := t.volume.unitOf(r.name); unit != "" {
		s.Depth = max(s.Depth, strings.Count(r.name[len(unit):], "/"))
	}
	namesCheckpoint := isWeights || t.namedWeights[dir] || len(t.volume.namesFor(dir)) > 0
	if !namesCheckpoint && !checkpoint.IsReport(r.name) && (t.holder(dir) != "" || s.Depth > 0) {
		s.Live = true
	}
	return s
}

// refreshSource updates the ledger record of local, the existing copy of r, if there is one. It
// runs before the download, so that a file that the user names is marked as Named even if the
// download fails.
func (t *volumeTransfer) refreshSource(r *result, local string) {
	if local == "" {
		return
	}
	last := t.ledger.Get(t.to.Absolute(local))
	next := last
	next.Source = t.withNaming(last.Source, r)
	r.newlyNamed = next.Source.Named && !last.Source.Named
	next.Source.Reported = false
	if last.Source.Dir == t.volume.Dir && last.Source.Moves < t.volume.moves {
		next.Source.Host, next.Source.Inode, next.Source.Moves = r.Host, t.inodes[r.Host], t.volume.moves
	}
	if next != last && last != (ledger.Record{}) {
		t.ledger.Put(t.to.Absolute(local), next)
	}
}

// isListedOn reports whether the directory that this fetch has listed on host is the one from which
// the file described by s was downloaded. The same path is no proof: each of a volume's hosts can
// have a separate copy, and the directory may have been replaced since.
func (t *volumeTransfer) isListedOn(host string, s ledger.Source) bool {
	if s.Dir != t.volume.Dir {
		return false
	}
	if s.Moves < t.volume.moves {
		return true
	}
	mayBeShared := len(t.volume.Hosts) == 0
	return t.inodes[host] == s.Inode && (host == s.Host || mayBeShared)
}
