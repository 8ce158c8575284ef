package fsm

import (
	"fmt"
	"strings"

	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/scheduler"
)

// higherInQueue returns a higher-priority job ahead of j when fair_turns is off, or the zero key.
// It reads at most MaxForecast jobs.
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

// priorityNote returns a wait reason suffix that identifies the higher-priority job ahead of j, or
// "" if higher is zero.
func (v *View) priorityNote(higher lineKey, j *model.Job) string {
	if higher == (lineKey{}) {
		return ""
	}
	user, _ := scheduler.UserOf(higher.party)
	return fmt.Sprintf("; %s has priority %d, and this job has %d", v.ownedJob(user, higher.order.Number), higher.priority, j.Priority)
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

// competingOn is like usingOneOf, but excludes jobs that cannot take the devices before j because
// of groups or hard limits.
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
			if uses[i](k) && !v.passesGuest(j, g, k.party) && v.competesOn(g, k.party, j) {
				return true
			}
		}
		return false
	}
}

// aheadInOrder returns how many jobs ahead of j satisfy counts when fair_turns is off.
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

// behindOn explains that jobs ahead of j could use the devices. The boolean reports whether there
// are any such jobs.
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
		r.Message += v.priorityNote(v.higherInQueue(j, counts), j)
		return r, ahead > 0
	}
	ahead := v.aheadInTurns(j, counts)
	r := behind(ahead.count)
	r.Message += v.priorityNote(ahead.higher, j)
	if v.meta.Promised == j.FirstRank() { // a promise overrides the turns
		r.Message += "; however, this job has a reservation, so queued jobs of equal or lower priority cannot delay it"
		return r, ahead.count > 0
	}
	// If a job is ahead only because users take turns, explain why it goes first.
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
		r.Message += fmt.Sprintf("; users take turns, and %s goes first because %s %s", v.ownedJob(user, first.order.Number), shown(j.Submitter), cause)
	}
	return r, ahead.count > 0
}
