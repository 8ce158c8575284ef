package fsm

import (
	"fmt"
	"iter"
	"slices"

	"rcd/fsm/command"
	"rcd/internal/textfmt"
	"rcd/model"
	"rcd/scheduler"
)

// The scheduler applies groups and hard limits to the queue. This file applies them where it is not asked: at a
// submit, a takeover, an extension, and a change of the groups.

// accessOf returns how a job can use a host.
func (v *View) accessOf(j *model.Job, host string) model.Access { return v.GroupOf(host).AccessOf(j) }

// reach counts the hosts that have enough devices for a job, by what stands in its way.
type reach struct {
	own, usable int // usable includes own
	lent        int // hosts that the job could borrow if it were preemptible
	// foreign is a host that it cannot use, if possible one of the lent.
	foreign string
}

// checkAccess rejects a job that groups or the hard limit of its owner never let start. The cluster has
// devices for it.
func (t *txn) checkAccess(s *model.JobSpec, identity string) outcome {
	if t.groups.len() == 0 && !t.sched.HasLimits() {
		return outcome{}
	}
	j := &model.Job{JobSpec: *s, Identity: identity}
	hosts, perHost := int(max(s.Hosts, 1)), max(s.PerHost(), len(s.PinnedDevices()))
	most, limited := t.limitOf(j)
	own := 0
	if limited {
		own = scheduler.OwnHostsNeeded(hosts, perHost, most)
	}
	if own == 0 && t.groups.len() == 0 {
		return outcome{}
	}
	r := t.reachOf(j, hosts, own)
	switch {
	case r.usable < hosts && r.foreign != "":
		return reject(command.HostOfGroup, "%s", t.foreignMessage(j, r))
	case r.own < own:
		next := "request fewer, or ask an administrator"
		if couldBePreemptible(s) {
			next = "request fewer, or add --preemptible, which is exempt"
		}
		return reject(command.AboveMax, "the %s needs %s, and %s's hard limit is %d; %s; see: rc quota",
			s.Kind, textfmt.Count((hosts-r.own)*perHost, "common device"), short(s.Submitter), most, next)
	}
	return outcome{}
}

// reachOf counts until a job has enough hosts, and enough of its owner's own.
func (t *txn) reachOf(j *model.Job, hosts, own int) (r reach) {
	for host := range t.suitableHosts(&j.JobSpec) {
		switch g := t.GroupOf(host); g.AccessOf(j) {
		case model.AccessOwn:
			r.own++
			r.usable++
		case model.AccessNone:
			firstOpenToGuests := r.lent == 0 && !g.NoGuests
			if r.foreign == "" || firstOpenToGuests {
				r.foreign = host
			}
			if !g.NoGuests {
				r.lent++
			}
		default:
			r.usable++
		}
		if r.usable >= hosts && r.own >= own {
			break
		}
	}
	return r
}

func (t *txn) suitableHosts(s *model.JobSpec) iter.Seq[string] {
	if ids := s.PinnedDevices(); ids != nil {
		host, _ := model.SplitDeviceID(ids[0])
		return slices.Values([]string{host})
	}
	return t.sched.SuitableHosts(s)
}

// foreignMessage returns why a job has too few hosts, and what its owner can do.
func (v *View) foreignMessage(j *model.Job, r reach) string {
	g := v.GroupOf(r.foreign)
	text := fmt.Sprintf("host %s belongs to group %s", r.foreign, g.Name)
	switch {
	case j.Pinned != "":
	case r.usable > 0:
		text = fmt.Sprintf("the %s needs %d hosts and can use %d; %s", j.Kind, j.Hosts, r.usable, text)
	default:
		text = "only hosts of other groups match; " + text
	}
	const join = "ask an administrator to add you; see: rc group"
	switch {
	case g.Has(j.Submitter):
		return text + ", and with this token the name " + j.Submitter + " is only claimed; log in with a token of your own"
	case g.NoGuests:
		return text + ", which has no guests, not even with --preemptible; " + join
	case r.usable+r.lent < int(j.Hosts):
		return text + ", and too few hosts admit guests with --preemptible; " + join
	case j.Kind == model.KindHold || j.Serves != nil || j.KeepS != 0:
		return text + ", whose guests can run jobs with --preemptible, but get no hold, service or --keep; " + join
	}
	return text + "; add --preemptible to run there as a guest, or " + join
}

// couldBePreemptible reports whether the other options of a job allow that.
func couldBePreemptible(s *model.JobSpec) bool {
	with := *s
	with.Preemptible = true
	return with.ValidateOptions() == nil
}

// whyNoTakeover returns why groups or the hard limit keep a job from devices of one host that an earlier job had,
// or "". The two count once, so the limit matters only if the earlier one did not count. That can be nil.
func (t *txn) whyNoTakeover(j, earlier *model.Job, devices []string) string {
	host, _ := model.SplitDeviceID(devices[0])
	switch t.accessOf(j, host) {
	case model.AccessNone:
		return t.ownedText(host)
	case model.AccessCommon:
		if (earlier == nil || earlier.OnOwnHost) && t.sched.Room(j) < int64(len(devices)) {
			return "its owner is at the hard limit"
		}
	}
	return ""
}

func (v *View) ownedText(host string) string {
	return "host " + host + " belongs to group " + v.GroupOf(host).Name
}

// checkForeignExtension rejects more time for a job on a host where it could not start now.
func (t *txn) checkForeignExtension(j *model.Job) outcome {
	if outer := t.jobs.get(j.Hold); outer != nil {
		j = outer
	}
	for _, each := range t.Ranks(j) {
		if each.State.Active() && t.accessOf(each, each.Host) == model.AccessNone {
			return reject(command.NotExtendable, "%s, so %s %s cannot be extended; let it end, or ask an administrator to add its owner; see: rc group",
				t.ownedText(each.Host), j.Kind, j.ID())
		}
	}
	return outcome{}
}

// changeGroups runs a function that changes the table of groups. It drops the claims that are forbidden then, or
// that would begin to count for a hard limit.
func (t *txn) changeGroups(change func()) {
	was := t.groupOf
	change()
	t.indexGroups()
	t.noteGuests()
	t.sched = newScheduler(t.View) // the next pass considers everything
	for _, j := range slices.Collect(t.claimants) {
		switch why := t.whyClaimIsForbidden(j, was); {
		case why == "":
		case j.HasKeptClaim():
			t.loseKept(j, why)
		default:
			t.giveUpClaim(j)
		}
	}
}

func (v *View) whyClaimIsForbidden(j *model.Job, was map[string]*model.Group) string {
	_, limited := v.limitOf(j)
	for _, id := range j.Claim {
		host, _ := model.SplitDeviceID(id)
		switch access := v.accessOf(j, host); {
		case access == model.AccessNone:
			return v.ownedText(host)
		case limited && access == model.AccessCommon && was[host].Has(j.Account()):
			return "host " + host + " has left the group of its owner"
		}
	}
	return ""
}
