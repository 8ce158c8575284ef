package ledger

import (
	"fmt"
	"path"
	"time"
)

// Source is the origin of a local copy of a volume's file.
type Source struct {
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
	// Changed is the ctime of the local copy; see ChangeTime.
	Changed int64 `json:"changed,omitempty"`

	// Named is set if the user has fetched this version of the file by name. It stays set if later
	// fetches only append to the file.
	Named bool `json:"named,omitempty"`
	// Part is set if the user's last request included the file indirectly, by naming its directory
	// or the weights next to it.
	Part bool `json:"part,omitempty"`
	// Depth is the number of levels from the file up to the outermost directory that the user has
	// fetched by name: 1 is the file's parent, and 0 means none.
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

// Naming returns a copy of s with only the fields that record how the user has requested the file.
func (s Source) Naming() Source {
	return Source{Named: s.Named, Part: s.Part, Depth: s.Depth, Live: s.Live}
}

// WasClearedAfter reports whether KeepLocalCopies has been called for a path in a volume, or for
// one of its parents, at or after a given time.
func (l *Ledger) WasClearedAfter(dir, below string, since time.Time) bool {
	for ; ; below = path.Dir(below) {
		if at := l.Get(clearedKey(dir, below)).At; !at.IsZero() && !at.Before(since) {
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
	l := New()
	l.Put(clearedKey(dir, below), Record{At: time.Now()})
	l.Save()
	if l.cleared != "" && len(l.unsaved) > 0 {
		return fmt.Errorf("cannot write to %q, where rc records that local files must be kept; free some disk space, or correct its permissions", l.cleared)
	}
	return nil
}
