package fetchplan

import (
	"cmp"
	"path"
	"slices"
	"time"
)

// This file implements --backup with --mirror: the side that wrote last wins a conflict. Unlike
// --force, it never prefers an older run, and leaves a competing run's other files in place.

// settleConflicts moves aside the local entries that lose a conflict with one of a folder's results,
// and records the results that lose.
func (p *planner) settleConflicts(folder string, results []Result) {
	// The files of a directory follow its newest conflicting model, and a database's journals follow it.
	ours, theirs, databases := map[string]time.Time{}, map[string]time.Time{}, map[string]bool{}
	later := func(a, b time.Time) time.Time { return slices.MaxFunc([]time.Time{a, b}, time.Time.Compare) }
	databaseOf := func(r Result) string { return cmp.Or(DatabaseOf(r.Name), r.Name) }
	results = slices.DeleteFunc(slices.Clone(results), func(r Result) bool { return r.Kind == Dir })
	for _, r := range results {
		conflicts := p.conflictsOf(r)
		loses := slices.ContainsFunc(conflicts, func(name string) bool { return p.local(name).Modified.After(r.Modified) })
		databases[databaseOf(r)] = databases[databaseOf(r)] || loses
		if r.IsModel && len(conflicts) > 0 {
			dir := path.Dir(r.Name)
			ours[dir], theirs[dir] = later(ours[dir], p.local(conflicts[0]).Modified), later(theirs[dir], r.Modified)
		}
	}
	for _, r := range results {
		conflicts := p.conflictsOf(r)
		newestLocal, followsWeights := ours[path.Dir(r.Name)]
		loses := newestLocal.After(theirs[path.Dir(r.Name)])
		hasJournal := DatabaseOf(r.Name) != "" || len(p.journalsOf(r.Name)) > 0 || slices.ContainsFunc(Journals(r.Name), func(name string) bool { return p.written[name] })
		if !followsWeights || len(conflicts) == 0 || hasJournal {
			loses = databases[databaseOf(r)]
		}
		p.outranked[r.Name] = loses
		if !loses {
			for _, name := range conflicts {
				p.displace(folder, name, p.whyForeign(name))
			}
		}
	}
}
