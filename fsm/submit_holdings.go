package fsm

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/sorted"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/scheduler"
)

// resource identifies a quantity that is counted per user, usually against a shared limit.
type resource int

const (
	heldQueued           resource = iota // jobs in the queue
	heldQueuedBytes                      // by jobBytes
	heldQueuedSlots                      // queued non-preemptible CPU-only jobs; unlimited
	heldQueuedBackground                 // queued preemptible jobs; unlimited
	heldQueuedGPU                        // queued GPU jobs; unlimited
	heldSelectors                        // different selectors and lists of devices in the queue
	heldFinished                         // jobs
	heldFinishedBytes                    // by jobBytes
	heldRetained                         // finished jobs for which countsAsRetained is true; not in heldFinished
	heldRetainedBytes                    // by jobBytes
	heldRequests                         // request IDs of submits
	resources
)

// amounts contains a number for each resource.
type amounts [resources]int64

// holdings indexes each submitter's resource totals, so that a submission need not scan the queue.
type holdings struct {
	users     sorted.Map[string, amounts] // without users that hold nothing
	selectors sorted.Map[string, int64]   // number of queued jobs, by submitter and selector
	gated     sorted.Map[string, int64]   // number of jobs at gates, by selector
	total     amounts
}

func (h *holdings) clear() {
	*h = holdings{users: sorted.NewMap[string, amounts](treeDegree), selectors: sorted.NewMap[string, int64](treeDegree)}
	h.gated = sorted.NewMap[string, int64](treeDegree)
}

func (h *holdings) fork() {
	h.users, h.selectors, h.gated = h.users.Clone(), h.selectors.Clone(), h.gated.Clone()
}

func (h *holdings) equal(other keys) bool {
	o := other.(*holdings)
	return h.total == o.total && sameMap(h.users, o.users) && sameMap(h.selectors, o.selectors) && sameMap(h.gated, o.gated)
}

func sameMap[V comparable](a, b sorted.Map[string, V]) bool {
	return slices.Equal(a.Keys(), b.Keys()) && slices.Equal(a.Values(), b.Values())
}

func (h *holdings) of(user string) amounts {
	own, _ := h.users.Get(user)
	return own
}

// add adds to the amounts of a user, or subtracts if sign is -1.
func (h *holdings) add(user string, by amounts, sign int64) {
	own := h.of(user)
	for r := range own {
		own[r] += sign * by[r]
		h.total[r] += sign * by[r]
	}
	if own == (amounts{}) {
		h.users.Delete(user)
	} else {
		h.users.Set(user, own)
	}
}

// countJob adds a job, or subtracts it if sign is -1. nil has no effect.
func (h *holdings) countJob(j *model.Job, sign int64) {
	var by amounts
	switch {
	case j == nil || j.State.Active():
		return
	case countsAsRetained(j):
		by[heldRetained], by[heldRetainedBytes] = 1, jobBytes(j)
	case j.State.Terminal():
		by[heldFinished], by[heldFinishedBytes] = 1, jobBytes(j)
	default:
		by[heldQueuedBytes] = jobBytes(j)
	}
	if j.InQueue() || j.Gated() {
		by[heldQueued] = 1
		if !scheduler.NeedsSlot(j) {
			by[heldQueuedGPU] = 1
		}
		if j.Preemptible {
			by[heldQueuedBackground] = 1
		} else if scheduler.NeedsSlot(j) {
			by[heldQueuedSlots] = 1
		}
	}
	if by[heldQueued] == 1 && j.Template == nil { // see indexTemplate
		if key := selectorKey(j); key != "" {
			if countKey(h.selectors, key, sign) {
				by[heldSelectors] = 1
			}
			if j.Gated() {
				countKey(h.gated, targetKey(j), sign)
			}
		}
	}
	h.add(j.Submitter, by, sign)
}

// countsAsRetained reports whether only its last copy exempts a job from pruning.
func countsAsRetained(j *model.Job) bool { return isRetained(j) && !isSpared(j) }

// countKey adds sign to a counter, and reports whether that has created or deleted it.
func countKey[K string | uint64](counters sorted.Map[K, int64], key K, sign int64) bool {
	was, _ := counters.Get(key)
	if was+sign == 0 {
		counters.Delete(key)
	} else {
		counters.Set(key, was+sign)
	}
	return was == 0 || was+sign == 0
}

// targetKey returns the key of a job in holdings.gated.
func targetKey(j *model.Job) string { return j.Pinned + "\x00" + j.Selector }

// selectorKey returns a job's key in holdings.selectors, or "" if the job names a single device.
// NUL is a safe separator, because submitter names contain no control characters.
func selectorKey(j *model.Job) string {
	if j.Pinned != "" && j.PerHost() == 1 {
		return ""
	}
	return j.Submitter + "\x00" + j.Pinned + "\x00" + j.Selector
}

// countRequest adds a request ID, or subtracts it if sign is -1.
func (h *holdings) countRequest(q *model.Request, sign int64) {
	if command.Kind(q.Kind) == command.KindJobEnqueue {
		h.add(cmp.Or(q.Submitter, strings.TrimPrefix(q.Scope, model.UserScope(""))), amounts{heldRequests: 1}, sign)
	}
}

// holder pairs a user with the amount of a resource that the user holds.
type holder struct {
	user   string
	amount int64
}

// maxHolders is the number of users that a rejection names.
const maxHolders = 3

// largest returns up to maxHolders users with the most of a resource, largest first. It scans all
// users.
func (h *holdings) largest(r resource) (top []holder) {
	for user, own := range h.users.Scan {
		if own[r] > 0 {
			top = addHolder(top, holder{user, own[r]})
		}
	}
	return top
}

// addHolder inserts a user into a list of the largest holders.
func addHolder(top []holder, h holder) []holder {
	i := len(top)
	for i > 0 && top[i-1].amount < h.amount {
		i--
	}
	top = slices.Insert(top, i, h)
	return top[:min(len(top), maxHolders)]
}

// whose names users with their amounts for a message, such as ": ann has 90 jobs, bob has 1 job".
func whose(top []holder, unit string) string {
	text, separator := "", ": "
	for _, h := range top {
		text += fmt.Sprintf("%s%s has %s", separator, short(h.user), textfmt.Count(int(h.amount), unit))
		separator = ", "
	}
	return text
}
