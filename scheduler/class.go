package scheduler

import (
	"cmp"
	"slices"

	"rcd/internal/sorted"
	"rcd/model"
	"rcd/model/selector"
)

// target is a selector, or a list of named devices, with the devices that match.
type target struct {
	text     string // the key in Scheduler.targets
	pinned   []string
	selector selector.Selector // if pinned is nil
	host     string            // only its devices match, see boundTo; "": any
	whole    bool              // slices of GPUs do not match, see NeedsWhole
	matched  bitset            // slots of matching devices; for one named device, only examine updates it
	stable   bitset            // like matched, without the terms on volatile labels
	allows   int64             // longest runtime that a device allows, in any state; see Serves
	stale    bool              // allows must be computed again
	jobs     int               // of all classes
	classes  []*class          // sorted by needs and user, none empty
}

// needs is how many devices a job gets, and how.
type needs struct {
	perHost, hosts int
	slot           bool // the device is a slot; the same for all jobs of a target
	role           role
	job            uint64      // a claimant that has a class of its own, as those with several devices do; otherwise 0
	only           restriction // see classNeeds
	priority       int8        // with Scheduler.Promises
	large          bool        // see Scheduler.isLarge
	promised       bool        // the only job has the promise
	service        string      // of its jobs, if their owner has a hard limit
	second         tier        // tierLent or tierMember, if a pass also tries its jobs there; otherwise 0
	evicts         bool        // its jobs can claim the devices of guests
}

func needsOf(j *model.Job) needs {
	n := needs{perHost: j.PerHost(), hosts: int(max(j.Hosts, 1)), slot: NeedsSlot(j), role: roleOf(j)}
	if n.role == claimant && n.devices() > 1 || awaits(j) {
		n.job = j.Number
	}
	return n
}

// counted returns the number of devices that count for quotas.
func (n needs) counted() int {
	if n.slot || !n.role.competes() {
		return 0
	}
	return n.devices()
}

// devices returns the number of devices on all hosts.
func (n needs) devices() int { return n.perHost * n.hosts }

// class contains the queued jobs with the same target and needs and, if the submitter has a quota
// or a device was paused for it, the same submitter. The jobs are grouped into bands. A device that
// tolerates one job of a band tolerates all of them.
type class struct {
	target *target
	needs  needs
	user   *user // nil: users share the class
	jobs   int
	bands  []*band // ascending by edge, none empty
	dirty  bool    // listed in Scheduler.dirty

	restricted bool // needs.only is not zero; it is read for each free device

	// hosts is the result of hostsOf, as of a version of the pool.
	hosts        bitset
	hostsVersion uint64
	// lasting caches the result of skipsShort, as of a version of the pool.
	lasting        bool
	lastingVersion uint64
}

func newClass(t *target, n needs, u *user) *class {
	return &class{target: t, needs: n, user: u, restricted: n.only != restriction{}}
}

func (t *target) find(n needs, u *user) (int, bool) {
	return slices.BinarySearchFunc(t.classes, n, func(c *class, n needs) int {
		return cmp.Or(cmp.Compare(c.needs.perHost, n.perHost), cmp.Compare(c.needs.hosts, n.hosts),
			cmp.Compare(c.needs.role, n.role), cmp.Compare(c.needs.job, n.job), cmp.Compare(c.user.text(), u.text()), c.needs.only.compare(n.only),
			cmp.Compare(c.needs.priority, n.priority), compareBools(c.needs.large, n.large), compareBools(c.needs.promised, n.promised),
			cmp.Compare(c.needs.service, n.service), cmp.Compare(c.needs.second, n.second), compareBools(c.needs.evicts, n.evicts))
	})
}

func compareBools(a, b bool) int {
	switch {
	case a == b:
		return 0
	case b:
		return -1
	}
	return 1
}

// classFor returns a class of the target. It creates the class if necessary.
func (t *target) classFor(n needs, u *user) *class {
	i, ok := t.find(n, u)
	if !ok {
		c := newClass(t, n, u)
		t.classes = slices.Insert(t.classes, i, c)
		u.add(c)
	}
	return t.classes[i]
}

// band contains the jobs of a class whose runtime is at most edge and above the next smaller edge.
type band struct {
	edge  int64  // one of Scheduler.edges, 0 (no runtime requested) or noCeiling
	lanes []lane // by the name of the owner, none empty

	// possible is whether the jobs could run if every device of the pool were free, as of a version of
	// the pool, and ownHosts on how many hosts of their owner's groups. See examine.
	possible bool
	ownHosts int
	version  uint64
	// own is how many hosts of the first job must be of its owner's groups, because of a hard limit.
	own int
	// choice is the result of hasChoice, as of another version.
	choice        bool
	choiceVersion uint64
	// other is the result of hasOtherHost, in the same way.
	other        bool
	otherVersion uint64
}

// lane contains the jobs of one owner in a band or, without fair turns, all of them.
type lane struct {
	owner     *owner
	head      Order // of the first job, like the next two
	ranking   Ranking
	startByMS int64
	jobs      sorted.Set[place]
}

type place struct {
	order     Order
	runtime   int64
	submitter string
	owner     *owner // nil without fair turns
	ranking   Ranking
	startByMS int64 // model.Job.StartByMS
}

func (p place) less(q place) bool { return p.order.Less(q.order) }

// noCeiling is the edge of jobs that only a device without a ceiling can run.
const noCeiling = unlimited

// toleratedBy reports whether a device with this ceiling can run the jobs of the band.
func (b *band) toleratedBy(ceilingS int64) bool {
	return ceilingS == 0 || b.edge <= ceilingS
}

func (b *band) find(o *owner) (int, bool) {
	return slices.BinarySearchFunc(b.lanes, o.text(), func(l lane, name string) int { return cmp.Compare(l.owner.text(), name) })
}

// all yields the jobs of the band.
func (b *band) all(yield func(place) bool) {
	for _, l := range b.lanes {
		for p := range l.jobs.Scan {
			if !yield(p) {
				return
			}
		}
	}
}

func (l *lane) updateHead() {
	p, _ := l.jobs.Min()
	l.head, l.ranking, l.startByMS = p.order, p.ranking, p.startByMS
}

func (c *class) find(edge int64) (int, bool) {
	return slices.BinarySearchFunc(c.bands, edge, func(b *band, edge int64) int { return cmp.Compare(b.edge, edge) })
}

// add returns false if the job is already there.
func (c *class) add(p place, edge int64) bool {
	i, ok := c.find(edge)
	if !ok {
		c.bands = slices.Insert(c.bands, i, &band{edge: edge})
	}
	b := c.bands[i]
	n, ok := b.find(p.owner)
	if !ok {
		b.lanes = slices.Insert(b.lanes, n, lane{owner: p.owner, jobs: sorted.NewSet(sorted.DefaultDegree, place.less)})
	}
	if added := b.lanes[n].jobs.Load(p); !added { // like Add, and faster for the last place
		return false
	}
	b.lanes[n].updateHead()
	c.jobs++
	return true
}

// remove returns false if the job is not there.
func (c *class) remove(p place, edge int64) bool {
	i, ok := c.find(edge)
	if !ok {
		return false
	}
	b := c.bands[i]
	n, ok := b.find(p.owner)
	if !ok {
		return false
	}
	l := &b.lanes[n]
	if deleted := l.jobs.Delete(p, nil); !deleted {
		return false
	}
	if l.updateHead(); l.jobs.Len() == 0 {
		b.lanes = slices.Delete(b.lanes, n, n+1)
	}
	if len(b.lanes) == 0 {
		c.bands = slices.Delete(c.bands, i, i+1)
	}
	c.jobs--
	return true
}

// steps are the limits, in seconds, to which the limit of a job is rounded up before it is compared
// with the time of a reservation. Jobs with the same step are in the same bands, so that the
// scheduler finds those that are short enough without reading the queue.
var steps = [...]int64{
	1 * minute, 2 * minute, 5 * minute, 10 * minute, 15 * minute, 30 * minute,
	1 * hour, 2 * hour, 3 * hour, 4 * hour, 6 * hour, 8 * hour, 12 * hour, 1 * day, 2 * day, 3 * day, 5 * day, 7 * day,
}

const (
	minute = int64(60)
	hour   = 60 * minute
	day    = 24 * hour
)

// roundUp returns the step of a limit in seconds, or unlimited for one above the last step.
func roundUp(limitS int64) int64 {
	if i, _ := slices.BinarySearch(steps[:], limitS); i < len(steps) {
		return steps[i]
	}
	return unlimited
}

// bandEdge returns the edge of the band for a runtime.
func (s *Scheduler) bandEdge(runtime int64) int64 {
	if runtime <= 0 {
		return 0
	}
	if i, _ := slices.BinarySearch(s.edges, runtime); i < len(s.edges) {
		return s.edges[i]
	}
	return noCeiling
}

// addEdge adds a ceiling as an edge and distributes the jobs over the bands again. Edges are never
// removed: an unused one costs one comparison, and clusters have few different ceilings.
func (s *Scheduler) addEdge(ceiling int64) {
	i, ok := slices.BinarySearch(s.edges, ceiling)
	if ok || ceiling <= 0 {
		return
	}
	s.edges = slices.Insert(s.edges, i, ceiling)
	split := func(_ string, t *target) bool {
		for _, c := range t.classes {
			bands := c.bands
			c.bands, c.jobs = nil, 0
			s.limitChanged(c.user)
			for _, b := range bands {
				for p := range b.all {
					c.add(p, s.bandEdge(p.runtime))
				}
			}
		}
		return true
	}
	s.eachTarget(split)
	s.pinned.Scan(split)
}
