package fsm

import (
	"fmt"
	"iter"
	"slices"

	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/scheduler"
)

// The scheduler enforces groups and hard limits for queued jobs. This file enforces them for
// operations that bypass the scheduler: submissions, takeovers, time limit extensions and group
// changes.

// accessOf returns how a job can use a host.
func (v *View) accessOf(j *model.Job, host string) model.Access { return v.GroupOf(host).AccessOf(j) }

// reach counts the hosts with enough devices for a job, by the job's access to them.
type reach struct {
	own, usable int // hosts of the user's groups; all usable hosts, including those
	lent        int // hosts that the job could borrow if it were preemptible
	// foreign is an example of a host that the job cannot use, preferably one that admits guests.
	foreign string
}

// checkAccess rejects a job that could never start because of host ownership or its user's hard
// limit. It assumes that the cluster has enough matching devices.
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
		text, next := t.foreignMessage(j, r)
		return reject(command.HostOfGroup, "%s", text).with(next)
	case r.own < own:
		next := "request fewer, or ask an administrator to raise the limit"
		if couldBePreemptible(s) {
			next = "request fewer, or add --preemptible, because preemptible jobs do not count toward the limit"
		}
		return reject(command.AboveMax, "the %s needs %s on common hosts, but %s's hard limit is %d; %s",
			s.Kind, textfmt.Count((hosts-r.own)*perHost, "device"), short(s.Submitter), most, next).with(steps.ListQuotas)
	}
	return outcome{}
}

// reachOf counts the suitable hosts for j. It stops early once it has found the required numbers of
// usable hosts and of hosts owned by the user's groups.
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
func (v *View) foreignMessage(j *model.Job, r reach) (string, suggest.Step) {
	g := v.GroupOf(r.foreign)
	text := fmt.Sprintf("host %s belongs to group %s", r.foreign, g.Name)
	switch {
	case j.Pinned != "":
	case r.usable > 0:
		text = fmt.Sprintf("the %s needs %d hosts but can use only %d; %s", j.Kind, j.Hosts, r.usable, text)
	default:
		text = "all matching hosts belong to other groups; " + text
	}
	const join = "ask an administrator to add you to the group"
	switch {
	case g.Has(j.Submitter):
		return text + "; " + j.Submitter + " is a member, but this token does not prove that you are " + j.Submitter + "; log in with your own token", steps.ShowLogin
	case g.NoGuests:
		return text + ", which does not allow guests, even with --preemptible; " + join, steps.ListGroups
	case r.usable+r.lent < int(j.Hosts):
		return text + ", and too few hosts allow guests, even with --preemptible; " + join, steps.ListGroups
	case j.Kind == model.KindHold || j.Serves != nil || j.KeepS != 0:
		return text + ", whose guests can run jobs with --preemptible but cannot use holds, services or --keep; " + join, steps.ListGroups
	}
	return text + "; add --preemptible to run there as a guest, or " + join, steps.ListGroups
}

// couldBePreemptible reports whether the job's other options are compatible with --preemptible.
func couldBePreemptible(s *model.JobSpec) bool {
	with := *s
	with.Preemptible = true
	return with.ValidateOptions() == nil
}

// whyNoTakeover explains why groups or the hard limit prevent j from inheriting an earlier job's
// devices on one host, or returns "". Inherited devices count only once, so the limit matters only
// if earlier is nil or was not charged for them.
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

// checkForeignExtension rejects extending a job's time limit if the group that owns its host no
// longer admits the job.
func (t *txn) checkForeignExtension(j *model.Job) outcome {
	if outer := t.jobs.get(j.Hold); outer != nil {
		j = outer
	}
	for _, each := range t.Ranks(j) {
		if each.State.Active() && t.accessOf(each, each.Host) == model.AccessNone {
			return reject(command.NotExtendable, "%s, so %s %s cannot be extended; let it finish, or ask an administrator to add its owner to the group",
				t.ownedText(each.Host), j.Kind, j.ID()).with(steps.ListGroups)
		}
	}
	return outcome{}
}

// changeGroups calls change to modify the groups, then rebuilds the scheduler. It drops claims that
// are now forbidden or would newly count against a hard limit.
func (t *txn) changeGroups(change func()) {
	was := t.groupOf
	change()
	t.indexGroups()
	t.noteGuests()
	t.noteRules()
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
