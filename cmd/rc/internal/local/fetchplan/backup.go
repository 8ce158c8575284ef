package fetchplan

import (
	"cmp"
	"slices"
)

// This file implements --backup with --mirror. The project ends up as if the jobs had run on this
// machine in the order of their submission. Unlike --force, it leaves the other files of a competing
// run in place, and never replaces a newer version, so a refusal can recommend it without reservation.

// displaceOlder moves aside the local entries that conflict with newer results.
func (p *planner) displaceOlder(folder string, results []Result) {
	for _, r := range results {
		if r.Kind == Dir || p.isOutranked(r) {
			continue
		}
		for _, name := range p.conflictsOf(r) {
			p.displace(folder, name, p.whyForeign(name))
		}
	}
}

// isOutranked reports whether a result conflicts with a newer local entry. A database and its
// journals get the same answer, so that they stay together.
func (p *planner) isOutranked(r Result) bool {
	if r.Kind == Dir {
		return false
	}
	database := cmp.Or(DatabaseOf(r.Name), r.Name)
	return slices.ContainsFunc(slices.Concat(p.conflictsOf(r), []string{database}, p.journalsOf(database)), func(name string) bool {
		local := p.local(name)
		isIdentical := name == r.Name && local.Contents == r.Contents
		return local.Newer && !isIdentical && !p.wasGiven(name)
	})
}
