package fetch

import (
	"fmt"
	"path"
	"strconv"
	"strings"
	"time"

	"rcd/cmd/rc/internal/local/checkpoint"
	"rcd/cmd/rc/internal/local/fetchplan"
)

// This file records which volume each local copy came from, because a fetch may move a copy to the
// trash only if the file was deleted from that same volume.

// source is the origin of a local copy of a volume's file.
type source struct {
	// Dir, Host and Inode identify the volume's directory. Dir is "" if the file was not downloaded.
	Dir   string `json:"dir,omitempty"`
	Host  string `json:"host,omitempty"`
	Inode uint64 `json:"inode,omitempty"`
	// Moves is the number of times that the volume had been moved when Host and Inode were
	// recorded. Moving a volume changes its host and inode, but keeps its files.
	Moves int `json:"moves,omitempty"`
	// Name is the quoted project path of the volume's file, if the copy has an alternative name.
	Name   string    `json:"name,omitempty"`
	Listed time.Time `json:"listed,omitzero"` // when the download's listing began, on the local clock
	// Changed is the ctime of the local copy; see changeTime.
	Changed int64 `json:"changed,omitempty"`

	// Named is set if the user has fetched this version of the file by name. It stays set if later
	// fetches only append to the file.
	Named bool `json:"named,omitempty"`
	// Part is set if the user's last request included the file indirectly, by naming its directory
	// or the weights next to it.
	Part bool `json:"part,omitempty"`
	// Depth is the number of levels from the file up to the outermost directory that the user has
	// fetched by name: 1 is the file's parent, and 0 means none. See volumeScope.unitOf.
	Depth int `json:"depth,omitempty"`
	// Live is set if the user has fetched this small checkpoint file by name without its weights.
	// Later fetches then update it automatically, unlike the rest of the checkpoint.
	Live bool `json:"live,omitempty"`
	// Reported is set once the user has been told that the volume no longer has the file.
	Reported bool `json:"reported,omitempty"`
	// Appended is set if the last update only appended data, and Rewritten if a later version has
	// turned out not to begin with this one.
	Appended  bool `json:"appended,omitempty"`
	Rewritten bool `json:"rewritten,omitempty"`
}

// naming returns a copy of s with only the fields that record how the user has requested the file.
func (s source) naming() source {
	return source{Named: s.Named, Part: s.Part, Depth: s.Depth, Live: s.Live}
}

// newSource returns the source of a result that has just been written to r.at, or compared with it.
func (t *volumeTransfer) newSource(r *result) source {
	last := t.ledger.get(t.to.absolute(r.at))
	s := source{Dir: t.volume.Dir, Host: r.Host, Inode: t.inodes[r.Host], Moves: t.volume.moves, Listed: t.listedAt}
	s.Changed = changeTime(t.to.absolute(r.at))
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
func (t *volumeTransfer) withNaming(s source, r *result) source {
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
	last := t.ledger.get(t.to.absolute(local))
	next := last
	next.Source = t.withNaming(last.Source, r)
	r.newlyNamed = next.Source.Named && !last.Source.Named
	next.Source.Reported = false
	if last.Source.Dir == t.volume.Dir && last.Source.Moves < t.volume.moves {
		next.Source.Host, next.Source.Inode, next.Source.Moves = r.Host, t.inodes[r.Host], t.volume.moves
	}
	if next != last && last != (record{}) {
		t.ledger.put(t.to.absolute(local), next)
	}
}

// isListedOn reports whether the directory that this fetch has listed on host is the one from which
// the file described by s was downloaded. The same path is no proof: each of a volume's hosts can
// have a separate copy, and the directory may have been replaced since.
func (t *volumeTransfer) isListedOn(host string, s source) bool {
	if s.Dir != t.volume.Dir {
		return false
	}
	if s.Moves < t.volume.moves {
		return true
	}
	mayBeShared := len(t.volume.Hosts) == 0
	return t.inodes[host] == s.Inode && (host == s.Host || mayBeShared)
}

// wasClearedAfter reports whether KeepLocalCopies has been called for a path in a volume, or for
// one of its parents, at or after a given time.
func (l *ledger) wasClearedAfter(dir, below string, since time.Time) bool {
	for ; ; below = path.Dir(below) {
		if at := l.get(clearedKey(dir, below)).At; !at.IsZero() && !at.Before(since) {
			return true
		}
		if below == "." {
			return false
		}
	}
}

// clearedKind is the prefix of the keys from clearedKey. Unlike other ledger keys, they contain a
// path on a host, not a local path.
const clearedKind = "cleared"

// clearedKey returns the ledger key for the last time that the user cleared a path in a volume.
func clearedKey(dir, below string) string { return clearedKind + " " + path.Join(dir, below) }

// KeepLocalCopies protects the files that were downloaded so far from a path in a volume, in all
// projects on this machine. Later fetches do not move them to the trash when they disappear from
// the volume. dir is the volume's expanded directory, and below is a clean path in it, or "." for
// everything.
//
// Call it before rc deletes or forgets the volume's files, and do not proceed after an error. Call it
// again after a deletion, to cover downloads that were in progress.
func KeepLocalCopies(dir, below string) error {
	l := newLedger()
	l.put(clearedKey(dir, below), record{At: time.Now()})
	l.save()
	if l.cleared != "" && len(l.unsaved) > 0 {
		return fmt.Errorf("cannot write to %q, where rc records that local files must be kept; free some disk space, or correct its permissions", l.cleared)
	}
	return nil
}
