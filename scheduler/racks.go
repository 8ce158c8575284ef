package scheduler

import (
	"cmp"
	"slices"

	"rcd/model"
)

// UseRackKeys treats rack names with the same model.RackKey, such as "07" and "7", as one rack.
// Call it before adding any device.
func (s *Scheduler) UseRackKeys() { s.fleet.rackKeys = true }

// updateRack reads the rack of a host from its devices.
func (f *fleet) updateRack(h *host) {
	h.rack = model.RackOf(func(yield func(*model.Device) bool) {
		for _, slot := range h.slots {
			if !yield(f.slots[slot].device) {
				return
			}
		}
	})
	if f.rackKeys {
		h.rack = model.RackKey(h.rack)
	}
}

// hostsInOneRack is like bestHosts, but prefers hosts in a single rack. It falls back to any hosts,
// so the preference never delays a job or adds a device that is suspect or used outside rc. The
// rack with the best hosts wins. Ties go to the rack with the fewest usable hosts, which leaves
// large racks free.
func (s *Scheduler) hostsInOneRack(options []hostOption, needs needs) []hostOption {
	var racked []hostOption
	for _, o := range options {
		if o.host.rack != "" {
			racked = append(racked, o)
		}
	}
	slices.SortStableFunc(racked, func(a, b hostOption) int { return cmp.Compare(a.host.rack, b.host.rack) })
	anywhere := s.bestHosts(options, needs)
	var best []hostOption
	var bestScore rackScore
	// Score one rack per iteration: its hosts are the first n in racked.
	for len(racked) > 0 {
		n := 1
		for n < len(racked) && racked[n].host.rack == racked[0].host.rack {
			n++
		}
		if n >= needs.hosts {
			hosts := s.bestHosts(racked[:n], needs)
			score := scoreOf(hosts, n)
			if best == nil || cmp.Or(score.compare(bestScore), sumOfPrices(hosts).compare(sumOfPrices(best))) < 0 {
				best, bestScore = hosts, score
			}
		}
		racked = racked[n:]
	}
	if best == nil || bestScore.compareHealth(scoreOf(anywhere, 0)) > 0 {
		return anywhere
	}
	return best
}

// rackScore rates the hosts chosen in a rack; lower is better. options counts the rack's usable
// hosts, and the other fields are sums over the chosen hosts.
type rackScore struct{ suspects, outside, splits, free, options int }

func scoreOf(hosts []hostOption, options int) rackScore {
	score := rackScore{options: options}
	for _, o := range hosts {
		score.suspects += o.suspects
		score.outside += o.outside
		score.splits += o.splits
		score.free += o.room
	}
	return score
}

func (a rackScore) compareHealth(b rackScore) int {
	return cmp.Or(cmp.Compare(a.suspects, b.suspects), cmp.Compare(a.outside, b.outside))
}

func (a rackScore) compare(b rackScore) int {
	return cmp.Or(a.compareHealth(b), cmp.Compare(a.splits, b.splits), cmp.Compare(a.free, b.free), cmp.Compare(a.options, b.options))
}
