package fsm

import (
	"container/heap"
	"math"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/sorted"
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
		sorted.SetTree(v.lines.tree).Ascend(lineKey{party: head.party, order: lastOrder}, func(k lineKey) bool {
			head, ok = k, true
			return false
		})
	}
}

// cursor is a line with the position of its next job.
type cursor struct {
	line
	at sorted.Cursor[lineKey]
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
		c := &cursor{line: v.lineOf(head.party), at: v.lines.tree.CursorAt(head)}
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
		sorted.SetTree(v.lines.tree).Ascend(lineKey{party: party, order: firstOrder}, func(next lineKey) bool {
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

func anyJob(*lineKey) bool { return true }

// positionInTurns is QueuePosition for a queued job.
func (v *View) positionInTurns(j *model.Job) int {
	if j.Pinned == "" || j.PerHost() > 1 {
		return v.aheadInTurns(j, anyJob).count + 1
	}
	return v.aheadInTurns(j, func(k *lineKey) bool {
		if !k.pinned {
			return false
		}
		if k.target == j.Pinned {
			return true
		}
		return k.devices > 1 && slices.Contains(strings.Split(k.target, ","), j.Pinned)
	}).count + 1
}

// amongFirst reports whether a job that is not queued would be before the last of the first MaxForecast
// jobs of the queue.
func (v *View) amongFirst(j, last *model.Job) bool {
	if v.settings.FairTurns {
		return v.aheadInTurns(j, anyJob).count < MaxForecast
	}
	return scheduler.OrderOf(j).Less(scheduler.OrderOf(last))
}

// strictLevelMS is what a level of priority is worth without aging: more than any uptime.
const strictLevelMS = 1 << 44

// queueKey returns Job.QueueAtMS. From command.LevelRequeue on, jobs of one priority are in the order of their
// waiting also without aging, because that of their numbers would keep a requeued job in front.
func (v *View) queueKey(queuedUptimeMS int64, priority int8) int64 {
	agingMS := v.settings.AgingMS
	if agingMS == 0 && v.meta.Feature >= command.LevelRequeue {
		agingMS = strictLevelMS
	}
	return scheduler.KeyAt(queuedUptimeMS, priority, agingMS)
}

// beginQueueKeys updates the keys of the jobs that were queued at an earlier feature level.
func (t *txn) beginQueueKeys(before uint32) {
	if t.settings.AgingMS == 0 && before < command.LevelRequeue && t.meta.Feature >= command.LevelRequeue {
		t.rekeyQueue()
	}
}
