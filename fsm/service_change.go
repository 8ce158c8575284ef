package fsm

import (
	"rcd/fsm/command"
	"rcd/model"
)

// serviceChange updates a service's options without changing its state or restarting its job.
func (t *txn) serviceChange(b *command.ServiceChange) outcome {
	ref := b.ServiceRef
	ref.Admin = false // an administrator could give itself access
	s, a := t.ownedService(ref, "only its owner can change it")
	if s == nil {
		return a
	}
	row := *s
	if b.SetShare {
		var err error
		if row.Share, err = model.CleanShare(b.Share); err != nil {
			return reject(command.BadRequest, "%s", err)
		}
	}
	if b.SetYieldAfter {
		switch {
		case b.YieldAfterMS < 0 || b.YieldAfterMS > model.MaxDurationS*secondMS:
			return reject(command.BadRequest, "--yield-after must be from 0s to 3650d")
		case b.YieldAfterMS > 0 && s.Spec.Preemptible:
			return reject(command.BadRequest, "service %s is preemptible, so it yields its devices also while it has requests; set it again without --preemptible", s.Name)
		}
		serves := *s.Spec.Serves
		serves.YieldAfterMS = b.YieldAfterMS
		row.Spec.Serves = &serves
		t.updateServes(&row)
	}
	t.services.put(row)
	t.emitService(s, "its options were changed")
	return outcome{}
}

// updateServes copies the options of a service to its job.
func (t *txn) updateServes(s *model.Service) {
	if !s.State.HasJob() {
		return
	}
	j := *t.mustJob(s.Job)
	j.Serves = s.Spec.Serves
	t.putJob(j)
}
