package history

import (
	"cmp"
	"fmt"
	"maps"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/anishathalye/porcupine"
)

// period is one lease of a device. Clients know only bounds of its start and its end.
type period struct {
	device string
	lease  uint64
	job    string
	begin  time.Duration // the job was submitted
	seen   time.Duration // a response contained the lease
	free   time.Duration // it can have been released from then on
	freed  time.Duration // the job was seen to have ended; forever: it was not
}

// forever is the end of an operation whose outcome is not known.
const forever = time.Duration(math.MaxInt64)

// group is the number of leases that are checked together. Memory grows with the square of the operations.
const group = 40

// The operations of the model. Each device has one partition.
type (
	acquire struct{ position int }
	release struct{ position int }
	// read found the lease with this position, or 0 for none.
	read struct{ position int }
)

// holder is the state of the model: the position of the last lease, and whether the device still has it. The order of the
// leases is known, because each number is higher than the ones before.
type holder struct {
	position int
	held     bool
}

var model = porcupine.Model{
	Init: func() any { return holder{} },
	Step: func(state, input, _ any) (bool, any) {
		s := state.(holder)
		switch op := input.(type) {
		case acquire:
			return !s.held && op.position == s.position+1, holder{op.position, true}
		case release:
			return s.held && op.position == s.position, holder{s.position, false}
		case read:
			if op.position == 0 {
				return !s.held, s
			}
			return s.held && op.position == s.position, s
		}
		panic(fmt.Sprintf("history: unknown operation %T", input))
	},
}

// seen is a device in a response.
type seen struct {
	node         string
	call, finish time.Duration
	lease        uint64
}

// checkLeases checks that each device has one lease at a time, and that the state that each controller returns includes
// everything that was acknowledged before (laws 1 and 2).
func checkLeases(h *History) (found []Violation) {
	periods, reads := h.periods(), map[string][]seen{}
	for _, r := range h.Reads {
		for _, d := range r.Devices {
			reads[d.ID] = append(reads[d.ID], seen{r.Node, r.Call, r.Return, d.Lease})
		}
	}
	for _, device := range slices.Sorted(maps.Keys(reads)) {
		list := periods[device]
		groups := groupReads(list, reads[device])
		for from := 0; from < len(list) || from == 0; from += group {
			part := list[min(from, len(list)):min(from+group+1, len(list))] // the next lease limits the end of the last one
			some := groups[from/group]
			if legal(part, some) {
				continue
			}
			found = append(found, explain(device, part, some))
		}
	}
	return found
}

// groupReads returns the responses about a device for each group of its leases. A response without a
// lease belongs to the group in whose time it is.
func groupReads(list []period, reads []seen) map[int][]seen {
	groups := map[int][]seen{}
	for _, r := range reads {
		after := sort.Search(len(list), func(i int) bool {
			if r.lease == 0 {
				return list[i].seen >= r.call
			}
			return list[i].lease > r.lease
		})
		n := max(after-1, 0) / group
		groups[n] = append(groups[n], r)
	}
	return groups
}

// periods returns the known leases of each device in their order.
func (h *History) periods() map[string][]period {
	type key struct {
		device string
		lease  uint64
	}
	known := map[key]*period{}
	submitted, ended := h.submitted(), h.ended()
	last := map[string]uint64{} // of each job; 0 if it returned to the queue and ended there
	add := func(device, job string, lease uint64, at time.Duration) {
		if lease == 0 {
			return
		}
		t := known[key{device, lease}]
		if t == nil {
			t = &period{device: device, lease: lease, job: job, seen: forever, freed: forever}
			if s := submitted[job]; s != nil {
				t.begin, t.free = s.Call, s.Call
			}
			known[key{device, lease}] = t
		}
		t.seen = min(t.seen, at)
	}
	for _, s := range h.Submits {
		if s.Lease != 0 {
			add(s.Device, s.IDs[0], s.Lease, s.Return)
		}
	}
	for _, r := range h.Reads {
		for _, d := range r.Devices {
			add(d.ID, d.Job, d.Lease, r.Return)
		}
	}
	for _, j := range h.Jobs {
		last[j.ID] = j.Lease
		at, ok := ended[j.ID]
		if !ok {
			at = h.Length
		}
		for _, d := range j.Devices {
			add(d, j.ID, j.Lease, at)
		}
	}
	released := map[string]time.Duration{}
	for _, r := range h.Releases {
		released[r.Job] = r.Call
	}
	for _, j := range h.Jobs {
		if at, ok := released[j.Inherits]; ok && submitted[j.ID] != nil { // a takeover ends the hold, too
			released[j.Inherits] = min(at, submitted[j.ID].Call)
		}
		if at, ok := released[j.ID]; ok && submitted[j.ID] != nil {
			released[j.ID] = h.earliestEnd(j, submitted[j.ID].Call, at)
		}
	}
	lists := map[string][]period{}
	for _, t := range known {
		// A job that returned to the queue had earlier leases, whose end was not observed.
		if at, ok := ended[t.job]; ok {
			t.freed = at
		}
		if at, ok := released[t.job]; ok && last[t.job] == t.lease {
			t.free = at
		}
		lists[t.device] = append(lists[t.device], *t)
	}
	for _, list := range lists {
		slices.SortFunc(list, func(a, b period) int { return cmp.Compare(a.lease, b.lease) })
		for i := len(list) - 2; i >= 0; i-- { // a lease that no response contained began before the next one
			list[i].seen = min(list[i].seen, list[i+1].seen)
		}
	}
	return lists
}

// earliestEnd returns the time from which a hold may have ended. That is its release, unless a fault on
// its host, between the submission and the release, explains how it ended.
func (h *History) earliestEnd(hold Job, submitted, released time.Duration) time.Duration {
	var hosts []string
	for _, device := range hold.Devices {
		hosts = append(hosts, hostOf(device))
	}
	end := released
	for _, f := range h.Faults {
		explains := false
		switch hold.Code {
		case "supervisor_died":
			explains = f.Ends && f.canEnd(submitted, released)
		case "not_started":
			explains = f.fillsDisk(submitted, released) || f.canEnd(submitted, released)
		}
		if explains && h.affectsAny(f, hosts) {
			end = min(end, max(f.Start, submitted))
		}
	}
	return end
}

// legal reports whether there is an order of all operations in which each response is correct.
func legal(periods []period, reads []seen) bool {
	position := map[uint64]int{0: 0}
	var ops []porcupine.Operation
	for i, t := range periods {
		position[t.lease] = i + 1
		ops = append(ops,
			porcupine.Operation{Input: acquire{i + 1}, Call: int64(t.begin), Return: int64(t.seen)},
			porcupine.Operation{Input: release{i + 1}, Call: int64(t.free), Return: int64(t.freed)})
	}
	for _, r := range reads {
		ops = append(ops, porcupine.Operation{Input: read{position[r.lease]}, Call: int64(r.call), Return: int64(r.finish)})
	}
	return porcupine.CheckOperations(model, ops)
}

// explain removes responses and leases while the rest is still a violation.
func explain(device string, periods []period, reads []seen) Violation {
	for size := len(reads); size > 0; size /= 2 {
		for from := 0; from < len(reads); {
			less := slices.Delete(slices.Clone(reads), from, min(from+size, len(reads)))
			if legal(periods, less) {
				from += size
			} else {
				reads = less
			}
		}
	}
	for i := 0; i < len(periods); {
		less := slices.Delete(slices.Clone(periods), i, i+1)
		if slices.ContainsFunc(reads, func(r seen) bool { return r.lease == periods[i].lease }) || legal(less, reads) {
			i++
		} else {
			periods = less
		}
	}
	v := Violation{Law: 1, Text: "no order of these operations on " + device + " is possible"}
	if len(reads) > 0 {
		v.Law = 2
	}
	for _, t := range periods {
		text := fmt.Sprintf("%s has lease l-%d", t.job, t.lease)
		v.Steps = append(v.Steps, Step{t.begin, t.seen, text})
		if t.freed != forever || t.free > t.begin {
			v.Steps = append(v.Steps, Step{t.free, t.freed, t.job + " ended"})
		}
	}
	for _, r := range reads {
		text := "no lease"
		if r.lease != 0 {
			text = fmt.Sprintf("lease l-%d", r.lease)
		}
		v.Steps = append(v.Steps, Step{r.call, r.finish, r.node + " returned: " + text})
	}
	sortSteps(v.Steps)
	return v
}
