package fsm

import (
	"container/heap"
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/tidwall/btree"

	"rcd/internal/textfmt"
	"rcd/model"
	"rcd/scheduler"
)

// With fair_turns, each start changes the order of the queue. Users see the order in which a pass would
// start the jobs if enough devices became free now, so the arrays of two users alternate. It is computed
// when it is read, by merging the lines of the users.

// lineKey is a job in the line of its owner. It contains what the order depends on, so that counting the
// jobs ahead reads no rows.
type lineKey struct {
	party      string // see scheduler.PartyOf
	order      scheduler.Order
	target     string // the named devices, or the selector
	devices    int32  // or slots, on all hosts
	priority   int8
	pinned     bool
	byAdmin    bool // model.Job.AdminPriority
	skipsTurns bool
}

// Less sorts by party first.
func (k lineKey) Less(l lineKey) bool {
	if k.party != l.party {
		return k.party < l.party
	}
	return k.order.Less(l.order)
}

func lineKeyOf(j *model.Job) lineKey {
	k := lineKey{party: scheduler.PartyOf(j), order: scheduler.OrderOf(j), target: j.Selector, devices: int32(j.PerHost() * int(max(j.Hosts, 1))), priority: j.Priority}
	k.byAdmin, k.skipsTurns = j.AdminPriority, j.Large && j.Hosts > 1
	if j.Pinned != "" {
		k.target, k.pinned = j.Pinned, true
	}
	return k
}

// rankingOf returns the ranking of the job of a key.
func (v *View) rankingOf(k *lineKey) scheduler.Ranking {
	priority := capped(k.priority, k.byAdmin, v.settings.PriorityLimit())
	return scheduler.Ranking{Priority: priority, SkipsTurns: k.skipsTurns && v.settings.AgingMS != 0 && priority == k.priority}
}

// indexQueue updates View.lines or, without fair_turns, View.queue. old is nil for a new row, now for a
// deleted one.
func (v *View) indexQueue(old, now *model.Job) {
	var was, is lineKey
	if old != nil && old.InQueue() {
		was = lineKeyOf(old)
	}
	if now != nil && now.InQueue() {
		is = lineKeyOf(now)
	}
	if v.settings.FairTurns {
		v.lines.move(was, is)
	} else {
		v.queue.move(was.order, is.order)
	}
}

// queueLen returns the number of queued jobs that are at no gate.
func (v *View) queueLen() int { return v.queue.len() + v.lines.len() }

// line computes the turns of the jobs of one party, one after the other.
type line struct {
	v        *View
	standing scheduler.Standing
	kept     scheduler.Order // of the job with the reservation while its standing applies, or firstOrder
	ceiling  int8            // the lowest priority among the jobs that stay in the queue
	inTurns  bool            // one of these takes turns
	last     scheduler.Turn
}

func (v *View) lineOf(party string) line {
	l := line{v: v, kept: firstOrder, ceiling: math.MaxInt8, last: scheduler.Turn{Key: math.MinInt64, Order: firstOrder}}
	l.standing, _ = v.Standing(party)
	if j := v.jobs.get(v.meta.KeptJob); j != nil && scheduler.PartyOf(j) == party {
		l.kept = scheduler.OrderOf(j)
	}
	return l
}

// start returns the turn of the next job, and continues as if it had started.
func (l *line) start(k *lineKey) scheduler.Turn {
	standing := l.standing
	if !l.kept.Less(k.order) {
		standing = l.v.kept().Limit(standing)
	}
	ranking := l.v.rankingOf(k)
	turn := standing.TurnOf(k.order, min(ranking.Priority, l.ceiling), l.v.settings.AgingMS)
	if ranking.SkipsTurns && !l.inTurns {
		turn.Key = k.order.At
	}
	if l.last.Before(turn) {
		l.last = turn
	}
	l.standing, l.kept = scheduler.Standing{SinceMS: l.v.UptimeMS(), Devices: l.standing.Devices + int64(k.devices)}, firstOrder
	return l.last
}

// skip continues after a job that stays in the queue.
func (l *line) skip(k *lineKey) {
	ranking := l.v.rankingOf(k)
	l.ceiling = min(l.ceiling, ranking.Priority)
	l.inTurns = l.inTurns || !ranking.SkipsTurns
}

// lineHeads yields the first job of each party.
func (v *View) lineHeads(yield func(lineKey) bool) {
	for head, ok := v.lines.tree.Min(); ok && yield(head); {
		ok = false
		v.lines.tree.Ascend(lineKey{party: head.party, order: lastOrder}, func(k lineKey) bool {
			head, ok = k, true
			return false
		})
	}
}

// cursor is a line with the position of its next job.
type cursor struct {
	line
	at btree.IterG[lineKey]
}

// cursors is a heap with the next job on top.
type cursors []*cursor

func (h cursors) Len() int           { return len(h) }
func (h cursors) Less(i, j int) bool { return h[i].last.Before(h[j].last) }
func (h cursors) Swap(i, j int)      { h[i], h[j] = h[j], h[i] }
func (h *cursors) Push(x any)        { *h = append(*h, x.(*cursor)) }
func (h *cursors) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}

// inTurns yields the queued jobs in the order of turns.
func (v *View) inTurns(yield func(*model.Job) bool) {
	v.keysInTurns(func(k lineKey) bool { return yield(v.jobs.get(k.order.Number)) })
}

// keysInTurns is inTurns without reading the rows.
func (v *View) keysInTurns(yield func(lineKey) bool) {
	var next cursors
	for head := range v.lineHeads {
		c := &cursor{line: v.lineOf(head.party), at: v.lines.tree.Iter()}
		c.at.Seek(head)
		c.start(&head)
		next = append(next, c)
	}
	heap.Init(&next)
	for len(next) > 0 {
		c := next[0]
		done := c.at.Item()
		if !yield(done) {
			return
		}
		if !c.at.Next() || c.at.Item().party != done.party {
			heap.Pop(&next)
			continue
		}
		k := c.at.Item()
		c.start(&k)
		heap.Fix(&next, 0)
	}
}

// jobsAhead describes the jobs that have their turn before one.
type jobsAhead struct {
	count int
	own   int     // of the same party
	later lineKey // the first one that is ahead only because of turns; zero: none
	// higher is one of another party whose priority counts more; zero: none.
	higher lineKey
}

// forecastJob is the number of the job that Forecast adds to the queue.
const forecastJob = math.MaxUint64

// aheadInTurns returns the jobs before one that need not be queued, among those that count. The others stay
// in the queue. Its cost is that of a scan of the keys ahead.
func (v *View) aheadInTurns(j *model.Job, counts func(*lineKey) bool) (ahead jobsAhead) {
	var k lineKey // outside the loop, because it escapes
	scan := func(party string, l *line, end scheduler.Order, visit func(scheduler.Turn) bool) {
		v.lines.tree.Ascend(lineKey{party: party, order: firstOrder}, func(next lineKey) bool {
			if k = next; k.party != party || !k.order.Less(end) {
				return false
			}
			if !counts(&k) {
				l.skip(&k)
				return true
			}
			return visit(l.start(&k))
		})
	}
	job, own := lineKeyOf(j), v.lineOf(scheduler.PartyOf(j))
	if j.Number == forecastJob && v.beginsToWait(job.party, 0) {
		own.standing.SinceMS = v.UptimeMS()
	}
	scan(job.party, &own, job.order, func(scheduler.Turn) bool {
		ahead.own++
		return true
	})
	ahead.count = ahead.own
	turn := own.start(&job)
	earliest := turn
	for head := range v.lineHeads {
		if head.party == job.party {
			continue
		}
		other := v.lineOf(head.party)
		scan(head.party, &other, lastOrder, func(at scheduler.Turn) bool {
			if !at.Before(turn) {
				return false
			}
			if ahead.higher == (lineKey{}) && v.outranks(&k, &job) {
				ahead.higher = k
			}
			if ahead.count++; job.order.Less(k.order) && at.Before(earliest) {
				ahead.later, earliest = k, at
			}
			return true
		})
	}
	return ahead
}

// outranks reports whether the priority of a job counts more than that of another one of the same kind.
func (v *View) outranks(k, other *lineKey) bool {
	sameKind := scheduler.IsBackground(k.party) == scheduler.IsBackground(other.party)
	return sameKind && v.rankingOf(k).Priority > v.rankingOf(other).Priority
}

// higherInQueue is jobsAhead.higher without fair_turns. It reads at most MaxForecast jobs.
func (v *View) higherInQueue(j *model.Job, counts func(*lineKey) bool) lineKey {
	job, read := lineKeyOf(j), 0
	for other := range v.Queued() {
		k := lineKeyOf(other)
		if read++; read > MaxForecast || !k.order.Less(job.order) {
			break
		}
		if v.outranks(&k, &job) && counts(&k) {
			return k
		}
	}
	return lineKey{}
}

// priorityNote returns the end of the reason of a job behind one with a higher priority, or "" for the zero key.
func priorityNote(higher lineKey, j *model.Job) string {
	if higher == (lineKey{}) {
		return ""
	}
	user, _ := scheduler.UserOf(higher.party)
	return fmt.Sprintf("; %s of %s has priority %d, and this job %d", model.JobID(higher.order.Number), shown(user), higher.priority, j.Priority)
}

func anyJob(*lineKey) bool { return true }

// positionInTurns is QueuePosition for a queued job.
func (v *View) positionInTurns(j *model.Job) int {
	if j.Pinned == "" || j.PerHost() > 1 {
		return v.aheadInTurns(j, anyJob).count + 1
	}
	return v.aheadInTurns(j, func(k *lineKey) bool {
		return k.pinned && (k.target == j.Pinned || k.devices > 1 && slices.Contains(strings.Split(k.target, ","), j.Pinned))
	}).count + 1
}

// usingOneOf returns a function that reports whether a job could run on one of the devices now.
func (v *View) usingOneOf(devices []*model.Device) func(*lineKey) bool {
	of := scheduler.DevicesOf(devices)
	ids, selectors := map[string]bool{}, map[string]bool{} // never iterated
	for _, d := range devices {
		ids[d.ID] = true
	}
	return func(k *lineKey) bool {
		if k.pinned {
			for id := range strings.SplitSeq(k.target, ",") {
				if ids[id] {
					return true
				}
			}
			return false
		}
		matches, known := selectors[k.target]
		if !known {
			parsed, err := v.parseSelector(k.target)
			matches = err == nil && of.AnyMatch(parsed)
			selectors[k.target] = matches
		}
		return matches
	}
}

// competingOn is usingOneOf without the jobs that a group or a hard limit keeps from the devices, unlike a job.
func (v *View) competingOn(devices []*model.Device, j *model.Job) func(*lineKey) bool {
	var groups []*model.Group
	byGroup := map[*model.Group][]*model.Device{} // never iterated
	for _, d := range devices {
		g := v.GroupOf(d.Host)
		if byGroup[g] == nil {
			groups = append(groups, g)
		}
		byGroup[g] = append(byGroup[g], d)
	}
	uses := make([]func(*lineKey) bool, len(groups))
	for i, g := range groups {
		uses[i] = v.usingOneOf(byGroup[g])
	}
	return func(k *lineKey) bool {
		for i, g := range groups {
			if uses[i](k) && v.competesOn(g, k.party, j) {
				return true
			}
		}
		return false
	}
}

// aheadInOrder counts some of the jobs before one, without fair_turns.
func (v *View) aheadInOrder(j *model.Job, counts func(*lineKey) bool) (ahead int) {
	for other := range v.Queued() {
		k := lineKeyOf(other)
		if !k.order.Less(scheduler.OrderOf(j)) {
			break
		}
		if counts(&k) {
			ahead++
		}
	}
	return ahead
}

// behindOn returns the reason of a job behind others that could use one of the devices, if there are any.
func (v *View) behindOn(devices []*model.Device, j *model.Job) (WaitReason, bool) {
	barriers, counts := v.groups.len()+len(v.inLine) > 0, v.usingOneOf(devices)
	if barriers {
		counts = v.competingOn(devices, j)
	}
	if !v.settings.FairTurns {
		ahead := v.depthOn(devices, scheduler.OrderOf(j)) // needs no scan
		if barriers {
			ahead = v.aheadInOrder(j, counts)
		}
		r := behind(ahead)
		r.Message += priorityNote(v.higherInQueue(j, counts), j)
		return r, ahead > 0
	}
	ahead := v.aheadInTurns(j, counts)
	r := behind(ahead.count)
	r.Message += priorityNote(ahead.higher, j)
	if first := ahead.later; first != (lineKey{}) && scheduler.IsBackground(first.party) == j.Preemptible {
		own, _ := v.Standing(scheduler.PartyOf(j))
		other, _ := v.Standing(first.party)
		user, slots := scheduler.UserOf(first.party)
		unit := "device"
		if slots {
			unit = "slot"
		}
		cause := "has started a job since this one was submitted"
		switch {
		case own.Devices > other.Devices:
			cause = "holds " + textfmt.Count(int(own.Devices-other.Devices), unit) + " more"
		case ahead.own > 0:
			cause = "has earlier jobs in the queue"
		case v.settings.AgingMS == 0 || own.SinceMS <= j.QueuedUptimeMS:
			cause = "has had a turn more recently, or has earlier jobs in the queue"
		}
		r.Message += fmt.Sprintf("; users take turns, and %s of %s goes first because %s %s", model.JobID(first.order.Number), shown(user), shown(j.Submitter), cause)
	}
	return r, ahead.count > 0
}

// amongFirst reports whether a job that is not queued would be before the last of the first MaxForecast
// jobs of the queue.
func (v *View) amongFirst(j, last *model.Job) bool {
	if v.settings.FairTurns {
		return v.aheadInTurns(j, anyJob).count < MaxForecast
	}
	return scheduler.OrderOf(j).Less(scheduler.OrderOf(last))
}
