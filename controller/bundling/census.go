package bundling

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"rcd/internal/files/bundle/store"
	"rcd/model"
	"rcd/wire"
)

const (
	// countEvery is how often the leader asks the controllers which bundles they store. The
	// interval grows by countEvery for every countStep bundles.
	countEvery = 2 * time.Second
	countStep  = 1000
	// countWithin is the timeout for a controller's response to a count request.
	countWithin = 2 * time.Second
	// maxNamed is the maximum number of jobs listed in one message.
	maxNamed = 5
)

// count asks nodes how much of each bundle they store. It omits nodes that fail to respond.
func (k *Keeper) count(ctx context.Context, nodes []string, keys []store.Key) map[string][]holding {
	counts := map[string][]holding{}
	if len(keys) == 0 {
		return counts
	}
	ask := func(ctx context.Context, m member) ([]holding, error) { return m.count(ctx, keys) }
	for _, r := range askAll(ctx, k, nodes, countWithin, ask, nil) {
		if r.err == nil {
			counts[r.node] = r.value
		}
	}
	return counts
}

// census records which controllers store each bundle in a list.
type census struct {
	needed []need
	counts map[string][]holding // by controller, then in the order of needed
}

func (k *Keeper) census(ctx context.Context, needed []need) census {
	return census{needed, k.count(ctx, k.c.Members(), keysOf(needed))}
}

func keysOf(needed []need) []store.Key {
	keys := make([]store.Key, len(needed))
	for i, n := range needed {
		keys[i] = n.key
	}
	return keys
}

// anyReports reports whether any controller said that its copy of the bundle c.needed[i] is in the
// state h.
func (c census) anyReports(i int, h holding) bool {
	for _, held := range c.counts {
		if held[i] == h {
			return true
		}
	}
	return false
}

// beyondRepair returns the finished jobs' results that are not worth a warning even if they have
// too few replicas. gone lists results of which no controller has a complete copy. declined lists
// results that a controller had no space for, but that a host still stores. If no host stores the
// results either, they count as gone only if all controllers responded. members is the number of
// controllers.
func (c census) beyondRepair(members int) (gone, declined []need) {
	for i, n := range c.needed {
		switch {
		case n.value == inUse:
		case !c.anyReports(i, holdsAll) && (n.value == secondCopy || len(c.counts) >= members):
			gone = append(gone, n)
		case n.value == secondCopy && c.anyReports(i, holdsNoRoom):
			declined = append(declined, n)
		}
	}
	return gone, declined
}

// fewer returns the bundles with fewer than n complete replicas among nodes.
func (c census) fewer(n int, nodes []string) (list []need) {
	for i, needed := range c.needed {
		have := 0
		for _, node := range nodes {
			if held := c.counts[node]; held != nil && held[i] == holdsAll {
				have++
			}
		}
		if have < n {
			list = append(list, needed)
		}
	}
	return list
}

// filesOf describes bundles for a message by listing the jobs or services that use them.
func filesOf(list []need) string {
	var jobs []string
	named, what := map[string]bool{}, "results"
	for _, n := range list {
		name := model.JobID(n.job)
		if n.serves != nil {
			name = "service " + n.serves.Service
		}
		if !named[name] {
			jobs, named[name] = append(jobs, name), true
		}
		if n.value == inUse {
			what = "files"
		}
	}
	text := "the " + what + " of " + strings.Join(jobs[:min(len(jobs), maxNamed)], ", ")
	if len(jobs) > maxNamed {
		text += fmt.Sprintf(" and %d more", len(jobs)-maxNamed)
	}
	return text
}

// without returns the bundles of a list that are not in others.
func without(list, others []need) []need {
	other := map[store.Key]bool{}
	for _, n := range others {
		other[n.key] = true
	}
	return slices.DeleteFunc(slices.Clone(list), func(n need) bool { return other[n.key] })
}

// watcher raises an alarm on the leader while a bundle that the cluster should keep (a job's
// project files or unexpired results) is not stored on a quorum.
type watcher struct {
	k                *Keeper
	needed, retained shortage
}

// shortage lists the bundles that had too few replicas when the leader last asked the controllers.
// few holds the bundles that were not on a quorum, and none holds the bundles of which no
// responding controller had a complete copy.
type shortage struct {
	counted   time.Time
	few, none []need
}

func (s *shortage) update(ctx context.Context, k *Keeper, list []need) {
	if !k.c.IsLeader() || len(list) == 0 {
		s.few, s.none = nil, nil
		return
	}
	if !isDue(&s.counted, slowed(countEvery, len(list))) {
		return
	}
	c, voters, members := k.census(ctx, list), k.c.Voters(), k.c.Members()
	ignored := slices.Concat(c.beyondRepair(len(members)))
	s.few, s.none = without(c.fewer(majority(len(voters)), voters), ignored), without(c.fewer(1, members), ignored)
}

func (w *watcher) step(ctx context.Context) {
	k := w.k
	w.needed.update(ctx, k, *k.needed.Load())
	w.retained.update(ctx, k, *k.retained.Load())
	few, none := slices.Concat(w.needed.few, w.retained.few), w.needed.none
	k.atRisk.Store(int64(len(few)))
	if len(few) == 0 {
		k.c.ClearAlarm(wire.AlarmBundlesAtRisk)
		return
	}
	if len(none) == 0 {
		none = w.retained.none
	}
	if len(none) > 0 {
		k.c.RaiseAlarm(wire.AlarmBundlesAtRisk, k.c.Now(), "job files are unavailable",
			": no reachable controller has "+filesOf(none)+". Start the missing controllers (see docs/reference/monitoring.md)")
		return
	}
	k.c.RaiseAlarm(wire.AlarmBundlesAtRisk, k.c.Now(), "job files have too few copies",
		": "+filesOf(few)+" are on too few controllers, so one more failure could lose them. Check that all controllers are running and have free disk space")
}

// Needed returns the number of bundles that unfinished jobs and services use. On the leader, atRisk
// is how many bundles, including finished jobs' results, were not stored on a quorum at the last
// count.
func (k *Keeper) Needed() (all, atRisk int) { return len(*k.needed.Load()), int(k.atRisk.Load()) }

// RemovalWarnings warns about bundles that would be lost or under-replicated without node. Call it
// before removing the controller. silent lists unreachable controllers, which are not queried.
func (k *Keeper) RemovalWarnings(ctx context.Context, node string, silent ...string) (warnings []string) {
	table := k.c.Table()
	needed := needsOf(table)
	needed = slices.Concat(needed, k.retainedOf(table, needed))
	asked := slices.DeleteFunc(k.c.Members(), func(id string) bool { return slices.Contains(silent, id) })
	c, voters := census{needed, k.count(ctx, asked, keysOf(needed))}, k.c.Voters()
	gone, declined := c.beyondRepair(len(k.c.Members()))
	others := func(nodes []string) []string {
		return slices.DeleteFunc(slices.Clone(nodes), func(id string) bool { return id == node })
	}
	none := without(c.fewer(1, others(k.c.Members())), gone)
	ignored := slices.Concat(none, gone, declined)
	// Distinguish shortages that the removal would cause from those that already exist.
	before := without(c.fewer(majority(len(voters)), voters), ignored)
	after := without(c.fewer(majority(len(others(voters))), others(voters)), ignored)
	if len(none) > 0 {
		warnings = append(warnings, fmt.Sprintf("no other reachable controller has %s; if %s has them, keep it as a member until the others have fetched them, or copy the directory %s from its data directory into that of another controller and restart that one, or else submit these jobs again",
			filesOf(none), node, bundlesDir))
	}
	const next = "; keep the other controllers running until rc status no longer reports this"
	if fresh := without(after, before); len(fresh) > 0 {
		warnings = append(warnings, fmt.Sprintf("without %s, %s are on fewer than a majority of the controllers%s", node, filesOf(fresh), next))
	}
	if still := without(before, without(before, after)); len(still) > 0 {
		warnings = append(warnings, filesOf(still)+" were already on fewer than a majority of the controllers"+next)
	}
	return warnings
}
