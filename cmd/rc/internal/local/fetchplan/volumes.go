package fetchplan

import (
	"path"
	"slices"
)

// This file plans which files to delete or move aside in the local copy of an output volume. It
// decides file by file, not folder by folder as for --mirror, because a directory's large files
// have usually not been downloaded.

// Leftover is a local entry that may no longer belong in the copy of a volume.
type Leftover struct {
	Path string
	// Source is the path of the volume's file, relative to the same directory as Path. The two
	// differ for a copy under an alternative name, such as loss.volume.png. Source is "" for a
	// directory.
	Source string
	// Gone is set if the entry is missing from a complete listing of the volume. If Gone is false,
	// the entry is a copy under an alternative name, which becomes obsolete once the volume's file
	// is written to its proper path.
	Gone bool
	// Named is set if the user has fetched the file by name.
	Named bool
	// Entries is the number of entries in a directory.
	Entries int
}

// planVolume plans the steps that clear the results' paths, write the results, and delete obsolete
// copies.
func (p *planner) planVolume() {
	p.deleteLeftovers()
	for i, r := range p.Results {
		if p.Job.Force && r.downloaded() {
			p.displaceConflicts(r)
		}
		p.add("", p.planResult(i))
	}
	// Run again, because a result that is written to its proper path makes copies such as
	// loss.volume.png obsolete.
	p.deleteLeftovers()
}

// deleteLeftovers plans the deletion of the leftovers that are obsolete, given the steps planned so
// far.
func (p *planner) deleteLeftovers() {
	vacated := map[string]int{} // the number of removed entries in each directory
	for _, l := range p.Leftovers {
		step := Step{Path: l.Path, Action: Delete, Reason: DeletedByJob}
		var deletes bool
		switch {
		case p.displaced[l.Path]:
		case !l.Gone:
			deletes, step.Reason = p.placed[l.Source] == l.Source && p.isDisposable(l), Superseded
		case l.Source == "":
			deletes = vacated[l.Path] == l.Entries && p.local(l.Path).Kind == Dir
		case DatabaseOf(l.Path) != "":
			deletes = p.isStaleJournal(l)
		default:
			deletes = p.isDisposable(l)
		}
		if deletes {
			p.add("", step)
			p.displaced[l.Path] = true
		}
		// After replanning, an entry may be absent because an earlier plan has deleted it.
		if p.local(l.Path).Kind == Absent {
			vacated[path.Dir(l.Path)]++
		}
	}
}

// isDisposable reports whether a leftover is a small, unedited file that rc downloaded
// automatically. Any other file may be the user's backup or own work.
func (p *planner) isDisposable(l Leftover) bool { return !l.Named && p.isSmallDownload(l.Path) }

// isSmallDownload reports whether a file is small, and unchanged since rc downloaded it.
func (p *planner) isSmallDownload(name string) bool {
	local := p.local(name)
	return local.Contents != "" && local.Contents == p.Fetched[name].Contents && !local.Backup
}

// isStaleJournal reports whether to delete a local SQLite journal that the volume no longer
// contains. A journal is valid only for one version of its database, so it stays as long as the
// outdated local database stays. If the local database is current or about to be replaced, the
// journal is deleted, even if the user fetched it by name.
func (p *planner) isStaleJournal(l Leftover) bool {
	database := DatabaseOf(l.Path)
	if p.local(database).Kind != File {
		return p.isDisposable(l)
	}
	at := slices.IndexFunc(p.Results, func(r Result) bool { return r.Name == DatabaseOf(l.Source) })
	if at < 0 || !p.isSmallDownload(l.Path) {
		return false
	}
	r := p.Results[at]
	if !r.downloaded() {
		return r.State == Present && r.At == database
	}
	_, replaces := p.mayOverwrite(r, database)
	return replaces
}

// displaceConflicts implements --force for one result.
func (p *planner) displaceConflicts(r Result) {
	// Directories precede their contents in the results, so this also clears the way for the
	// contents.
	if r.Kind == Dir {
		if p.blocksDirectory(r.Name) && p.mayDisplace(r, r.Name) {
			p.displace("", r.Name, Obstructed)
		}
		return
	}
	if p.isForbiddenName(r, r.Name) || p.blocksDirectory(path.Dir(r.Name)) {
		return
	}
	// Displace nothing for a journal whose database could not be put in place.
	if database := DatabaseOf(r.Name); p.written[database] && p.placed[database] != database {
		return
	}
	reason, replaces := p.mayOverwrite(r, r.Name)
	if !replaces {
		if reason == Protected || !p.mayDisplace(r, r.Name) {
			return
		}
		p.displace("", r.Name, reason)
	}
	for _, journal := range p.journalsOf(r.Name) {
		_, replaceable := p.mayOverwrite(Result{Name: journal, Named: r.Named}, journal)
		// If the database is displaced, displace its journals too, because they may contain its
		// latest data.
		stays := replaces && replaceable && p.written[journal]
		if !stays && p.local(journal).Kind == File {
			p.displace("", journal, SplitDatabase)
		}
	}
}

// mayDisplace reports whether --force may move a local entry out of the way of r.
func (p *planner) mayDisplace(r Result, name string) bool {
	local := p.local(name)
	protected := local.Login || local.SuppliesRules || selectsFiles(name)
	return local.Kind != Other && !protected && (r.Named || !local.Backup)
}
