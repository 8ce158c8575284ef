package fetch

import (
	"io/fs"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"rcd/cmd/rc/internal/files"
	"rcd/cmd/rc/internal/local/fetchplan"
	"rcd/cmd/rc/internal/local/ledger"
	"rcd/internal/text/suggest"
)

// This file finds the local copies of files that a volume no longer contains. It reads no file
// contents, and leaves it to package fetchplan to decide which copies go to the trash.

// leftovers is the result of findLeftovers.
type leftovers struct {
	candidates []fetchplan.Leftover // in the order of fetchplan.Input.Leftovers
	gone       []string             // all transferred files deleted from the volume, even backups
}

// leftoverSearch walks the parts of the local directory that correspond to a listing.
type leftoverSearch struct {
	*volumeTransfer
	leftovers
	modes     map[string]fs.FileMode // of the listed paths
	spellings map[string][]string    // the listed paths by fetchplan.Spelling; built on demand
	local     *spellings             // set together with spellings
	// covered maps each requested path to the hosts that have listed it recursively.
	covered map[string][]string
	above   map[string]bool // the parents of those paths
}

// findLeftovers compares the local directory with a listing. It finds nothing if the listing is
// incomplete.
func (t *volumeTransfer) findLeftovers(listed []files.File) leftovers {
	if !t.complete {
		return leftovers{}
	}
	s := &leftoverSearch{volumeTransfer: t, modes: map[string]fs.FileMode{}, covered: map[string][]string{}, above: map[string]bool{}}
	for _, f := range listed {
		s.modes[f.Path] = f.Mode
	}
	for host, request := range t.volume.requests {
		for _, part := range slices.Concat(request.Scanned, request.Named) {
			name := path.Join(t.volume.Path, string(part))
			// Skip a path that the user has named if the volume no longer contains it. Otherwise, a
			// request to fetch a file would remove its last copy.
			if _, exists := s.modes[name]; !exists && name != t.volume.Path && t.volume.named[name] != nil {
				continue
			}
			s.covered[name] = append(s.covered[name], host)
			for dir := path.Dir(name); dir != "."; dir = path.Dir(dir) {
				s.above[dir] = true
			}
		}
	}
	s.walk(t.volume.Path)
	return s.leftovers
}

// hostsCovering returns the hosts whose listing would include a path.
func (s *leftoverSearch) hostsCovering(name string) (hosts []string) {
	for ; name != "."; name = path.Dir(name) {
		hosts = append(hosts, s.covered[name]...)
	}
	return hosts
}

// walk collects the leftovers below a local directory, which must not be a symlink. hasLarge is
// true if the directory was deleted from the volume, and its local copy contains a large file.
func (s *leftoverSearch) walk(dir string) (hasLarge bool) {
	isCovered := len(s.hostsCovering(dir)) > 0
	if !isCovered && !s.above[dir] {
		return false
	}
	isGone := isCovered && dir != s.volume.Path && !s.modes[dir].IsDir()
	entries, _ := os.ReadDir(s.to.Absolute(dir)) // on error, the unread entries are kept
	if isGone {                                  // removeDirectory handles files such as .DS_Store
		entries = s.withoutMetadata(dir, entries)
	}
	// Visit .gitignore last, because it can be removed only after the files that it may ignore have
	// been removed.
	if at := slices.IndexFunc(entries, func(e fs.DirEntry) bool { return e.Name() == gitignore }); at >= 0 {
		entries = slices.Concat(entries[:at], entries[at+1:], entries[at:at+1])
	}
	before := len(s.candidates)
	for _, e := range entries {
		name := path.Join(dir, e.Name())
		if e.IsDir() {
			hasLarge = s.walk(name) || hasLarge
			continue
		}
		s.visit(name, e)
		hasLarge = hasLarge || (isGone && isLarge(e))
	}
	switch {
	case !isGone:
		return false
	case hasLarge:
		// This is probably a checkpoint that the user downloaded. Keep its small files too, because
		// the weights need them.
		s.candidates = s.candidates[:before]
	case len(s.candidates) > before:
		s.candidates = append(s.candidates, fetchplan.Leftover{Path: dir, Gone: true, Entries: len(entries)})
	}
	return hasLarge
}

func isLarge(e fs.DirEntry) bool {
	info, err := e.Info()
	return err != nil || info.Size() > smallFile
}

// visit examines a local file or symlink that rc may have transferred. If the file was deleted from
// the volume, visit adds it to s.gone. If the planner may be able to remove the file, visit adds it
// to s.candidates.
func (s *leftoverSearch) visit(local string, e fs.DirEntry) {
	if s.hasFile(local) {
		return
	}
	last := s.ledger.Get(s.to.Absolute(local))
	l := fetchplan.Leftover{Path: local, Source: local}
	if name, err := strconv.Unquote(last.Source.Name); err == nil {
		l.Source = name
	}
	hosts := s.hostsCovering(l.Source)
	downloaded := slices.ContainsFunc(hosts, func(host string) bool { return s.isListedOn(host, last.Source) })
	uploaded := len(hosts) > 0 && last.Uploaded != (ledger.Upload{})
	if !downloaded && !uploaded {
		return
	}
	if s.ledger.WasClearedAfter(s.volume.Dir, strings.TrimPrefix(l.Source, s.volume.Path+"/"), last.Source.Listed) {
		// The local copy must be kept; see KeepLocalCopies. Forget which volume it came from, so
		// that later fetches keep it even if the record from KeepLocalCopies is lost.
		if downloaded {
			last.Source = last.Source.Naming()
			s.ledger.Put(s.to.Absolute(local), last)
		}
		return
	}
	if l.Gone = !s.hasFile(l.Source); l.Gone {
		// Keep a file that a concurrent fetch downloaded after this listing began, or that is
		// listed under another spelling.
		if last.At.After(s.listedAt) || s.isOtherSpelling(local) {
			return
		}
		s.gone = append(s.gone, local)
	}
	// The planner would keep backups too, but excluding them here avoids reading their contents.
	isBackup := isLarge(e) || s.isHeld(l.Source) || (last.Source.Named && fetchplan.DatabaseOf(local) == "")
	if downloaded && !last.Original && !isBackup {
		s.candidates = append(s.candidates, l)
	}
}

func (s *leftoverSearch) hasFile(name string) bool {
	mode, found := s.modes[name]
	return found && !mode.IsDir()
}

// isOtherSpelling reports whether the local file system treats local as the same file as one in the
// listing, for example because their names differ only in case.
func (s *leftoverSearch) isOtherSpelling(local string) bool {
	if s.spellings == nil {
		s.spellings, s.local = map[string][]string{}, newSpellings(s.to)
		for name, mode := range s.modes {
			if !mode.IsDir() {
				spelling := fetchplan.Spelling(name)
				s.spellings[spelling] = append(s.spellings[spelling], name)
			}
		}
	}
	return slices.ContainsFunc(s.spellings[fetchplan.Spelling(local)], func(name string) bool { return s.local.areSame(local, name) })
}

// recheck updates the candidates from the ledger, because other fetches may have run during the
// download that followed findLeftovers. It drops the files that were fetched again in the meantime.
func (t *volumeTransfer) recheck(candidates []fetchplan.Leftover) (valid []fetchplan.Leftover) {
	t.ledger.Reload()
	for _, l := range candidates {
		last := t.ledger.Get(t.to.Absolute(l.Path))
		l.Named = last.Source.Named
		if isDir := l.Source == ""; isDir || !last.At.After(t.listedAt) {
			valid = append(valid, l)
		}
	}
	return valid
}

// noteKept tells the user about the files that were deleted from the volume but are kept locally,
// where they remain among newer files. Automatic fetches mention each file only once.
func (t *volumeTransfer) noteKept(gone []string) {
	var kept []string
	for _, name := range gone {
		last := t.ledger.Get(t.to.Absolute(name))
		if last == (ledger.Record{}) || (last.Source.Reported && t.Limit > 0) { // trashed files have no record
			continue
		}
		kept = append(kept, name)
		if !last.Source.Reported && t.ended {
			last.Source.Reported = true
			t.ledger.Put(t.to.Absolute(name), last)
		}
	}
	if len(kept) > 0 {
		t.report.volumeNotes = append(t.report.volumeNotes, suggest.Textf("kept your %s, which volume %q no longer has; this may be the only copy",
			andMore(t.report.shown(kept[0]), len(kept)), t.volume.Path))
	}
}
