package fetchplan

import (
	"path"
	"slices"
)

// This file plans the deletions and displacements in the local copy of an output volume. Unlike
// --mirror, it decides file by file, because the large files of a directory are usually missing.

// Leftover is a local entry that may no longer belong in the copy of a volume.
type Leftover struct {
	Path string
	// Source is the path of the volume's file, relative to the same directory as Path. The two
	// differ for a copy under an alternative name, such as loss.volume.png. Source is "" for a
	// directory.
	Source string
	// Gone is set if a complete listing of the volume lacks the entry. Otherwise it is a copy under
	// an alternative name, which is obsolete once the result is in place.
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
	p.deleteLeftovers() // the results that are now in place supersede their other copies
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

// isDisposable reports whether a file is only a convenience copy, as opposed to the user's backup
// or work.
func (p *planner) isDisposable(l Leftover) bool { return !l.Named && p.isSmallDownload(l.Path) }

// isSmallDownload reports whether a file is small, and unchanged since rc downloaded it.
func (p *planner) isSmallDownload(name string) bool {
	local := p.local(name)
	return local.Contents != "" && local.Contents == p.Fetched[name].Contents && !local.Backup
}

// isStaleJournal reports whether to delete a journal that the volume no longer has. A journal
// belongs to one version of its database. It is kept if an outdated local database is kept. It is
// deleted if the database is current or about to be replaced, even if the user fetched the journal
// by name.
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
		// A displaced database takes its journals along, because they may contain its latest data.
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
