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

// With fair_turns, every job start changes the queue order, so queries compute the order on demand.
// They merge the parties' lines, where a line is one party's queued jobs. The result is the order
// in which jobs would start if enough devices became free now. For example, two users' array
// members alternate.

// lineKey is a queued job's index key. It includes everything that affects queue order, so counting
// the jobs ahead reads no job rows.
type lineKey struct {
	party      string // see scheduler.PartyOf
	order      scheduler.Order
	target     string // the named devices, or the selector
	devices    int32  // total devices or CPU slots across all hosts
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

// rankingOf returns the scheduler ranking for k's job, with its priority capped by max_priority.
func (v *View) rankingOf(k *lineKey) scheduler.Ranking {
	priority := capped(k.priority, k.byAdmin, v.settings.PriorityLimit())
	return scheduler.Ranking{Priority: priority, SkipsTurns: k.skipsTurns && v.settings.AgingMS != 0 && priority == k.priority}
}

// indexQueue updates View.lines or, without fair_turns, View.queue. old is nil for a new row, now
// for a deleted one.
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

// queueLen returns the number of queued jobs that no gate blocks.
func (v *View) queueLen() int { return v.queue.len() + v.lines.len() }

// line computes the turns of one party's jobs by simulating their starts in order.
type line struct {
	v        *View
	standing scheduler.Standing
	kept     scheduler.Order // reserving job's place while its standing applies, or firstOrder
	ceiling  int8            // lowest priority among the skipped jobs
	inTurns  bool            // some skipped job does not have SkipsTurns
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

// start returns the turn of the line's next job, k, and updates the standing as if that job had
// started.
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
	// Turns never decrease within a line.
	if l.last.Before(turn) {
		l.last = turn
	}
	l.standing, l.kept = scheduler.Standing{SinceMS: l.v.UptimeMS(), Devices: l.standing.Devices + int64(k.devices)}, firstOrder
	return l.last
}

// skip passes over a job that stays queued. The job still limits the ranking of its party's later
// jobs.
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

// jobsAhead summarizes the jobs ahead of a given job in the queue.
type jobsAhead struct {
	count int
	own   int     // how many belong to the same party
	later lineKey // first job that is ahead only because users take turns, or zero
	// higher is another party's job with a higher effective priority, or zero.
	higher lineKey
}

// forecastJob is the number of the hypothetical job that Forecast adds to the queue.
const forecastJob = math.MaxUint64

// aheadInTurns summarizes the jobs ahead of j, which need not be queued. Jobs for which counts
// returns false are omitted and assumed to stay queued. It scans the index keys of all jobs ahead.
func (v *View) aheadInTurns(j *model.Job, counts func(*lineKey) bool) (ahead jobsAhead) {
	var k lineKey // escapes to the heap, so allocate it only once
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
	// Simulate the party's own earlier jobs first, because they determine j's turn.
	scan(job.party, &own, job.order, func(scheduler.Turn) bool {
		ahead.own++
		return true
	})
	ahead.count = ahead.own
	turn := own.start(&job)
	earliest := turn
	// Count the other parties' jobs up to that turn.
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
			ahead.count++
			if job.order.Less(k.order) && at.Before(earliest) {
				ahead.later, earliest = k, at
			}
			return true
		})
	}
	return ahead
}

// outranks reports whether k has a higher effective priority than other. It returns false if only
// one of them is preemptible.
func (v *View) outranks(k, other *lineKey) bool {
	sameKind := scheduler.IsBackground(k.party) == scheduler.IsBackground(other.party)
	return sameKind && v.rankingOf(k).Priority > v.rankingOf(other).Priority
}

func anyJob(*lineKey) bool { return true }

// positionInTurns implements QueuePosition under fair_turns. For a job that names a single device,
// only jobs that also name that device count.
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

// amongFirst reports whether unqueued job j would be among the first MaxForecast jobs in the queue.
// last is currently the last of those jobs.
func (v *View) amongFirst(j, last *model.Job) bool {
	if v.settings.FairTurns {
		return v.aheadInTurns(j, anyJob).count < MaxForecast
	}
	return scheduler.OrderOf(j).Less(scheduler.OrderOf(last))
}

// strictLevelMS is the weight of one priority level when aging is off. It exceeds any uptime.
const strictLevelMS = 1 << 44

// queueKey computes Job.QueueAtMS. From command.LevelRequeue, jobs of equal priority sort by queue
// time even without aging, because sorting by job number would leave a requeued job in front.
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
