package fetchplan

import (
	"path"
	"strings"
)

// SQLite applies a journal to whichever database is next to it, so a journal from one run corrupts
// the database from another.

// dataJournals are the suffixes of the journals that contain data. SQLite rebuilds the -shm file.
var (
	dataJournals = []string{"-wal", "-journal"}
	allJournals  = []string{"-wal", "-journal", "-shm"}
)

// Journals returns the names that a database's journals would have.
func Journals(database string) (names []string) {
	for _, suffix := range allJournals {
		names = append(names, database+suffix)
	}
	return names
}

// DatabaseOf returns the database to which a journal belongs, or "" for other names.
func DatabaseOf(name string) string {
	for _, suffix := range allJournals {
		if database, found := strings.CutSuffix(name, suffix); found && path.Base(name) != suffix {
			return database
		}
	}
	return ""
}

// journalsOf returns the database's local journals that are not empty.
func (p *planner) journalsOf(database string) (names []string) {
	for _, suffix := range dataJournals {
		journal := p.local(database + suffix)
		// When fetching a volume, the caller sets the kind to Other for a file that changed during
		// the fetch or could not be deleted. Such a file may still be a journal.
		mayBeJournal := p.Job.Volume && journal.Kind == Other
		if mayBeJournal || (journal.Kind == File && journal.Size > 0) {
			names = append(names, database+suffix)
		}
	}
	return names
}

// splitsDatabase reports whether writing r to the path at would pair a database with another
// database's journal.
func (p *planner) splitsDatabase(r Result, at string) bool {
	// If r is a journal, it must end up next to its own database.
	if neighbor := DatabaseOf(at); neighbor != "" {
		own := DatabaseOf(r.Name)
		if ownAt := p.placed[own]; ownAt != "" {
			return ownAt != neighbor
		}
		isOwn := neighbor == own && p.wasGiven(own)
		return p.local(neighbor).Kind == File && !isOwn
	}
	// If r is a database, the job's journals must replace every local journal at the destination.
	for _, journal := range p.journalsOf(at) {
		replacement := Result{Name: r.Name + strings.TrimPrefix(journal, at), Kind: File, Named: r.Named}
		if _, replaceable := p.mayOverwrite(replacement, journal); !replaceable || !p.written[replacement.Name] {
			return true
		}
	}
	return false
}

// foreignParts returns the local databases and journals that SQLite would pair with r although they
// do not belong to this job's results.
func (p *planner) foreignParts(r Result) (names []string) {
	if database := DatabaseOf(r.Name); database != "" && !p.written[database] {
		if p.local(database).Contents != "" && !p.wasGiven(database) {
			names = append(names, database)
		}
	}
	for _, journal := range p.journalsOf(r.Name) {
		if !p.written[journal] && !p.deleting[journal] {
			names = append(names, journal)
		}
	}
	return names
}
