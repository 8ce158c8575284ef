package fetchplan

import (
	"cmp"
	"path"
	"slices"
)

// This file implements --backup with --mirror: the last write to a path wins, as among local runs.
// Unlike --force, it never replaces a newer model, and leaves a competing run's other files in place.

// settleConflicts moves aside the local entries that lose a conflict with one of a folder's results,
// and records the results that lose.
func (p *planner) settleConflicts(folder string, results []Result) {
	// A checkpoint's other files follow its weights, and a database's journals follow it.
	directories, databases := map[string]bool{}, map[string]bool{}
	databaseOf := func(r Result) string { return cmp.Or(DatabaseOf(r.Name), r.Name) }
	results = slices.DeleteFunc(slices.Clone(results), func(r Result) bool { return r.Kind == Dir })
	for _, r := range results {
		conflicts := p.conflictsOf(r)
		loses := slices.ContainsFunc(conflicts, func(name string) bool { return p.local(name).Modified.After(r.Modified) })
		databases[databaseOf(r)] = databases[databaseOf(r)] || loses
		if r.IsModel && len(conflicts) > 0 {
			directories[path.Dir(r.Name)] = directories[path.Dir(r.Name)] || loses
		}
	}
	for _, r := range results {
		conflicts := p.conflictsOf(r)
		loses, followsWeights := directories[path.Dir(r.Name)]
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
