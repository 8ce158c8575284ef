package fsm

import (
	"slices"

	"rcd/fsm/command"
	"rcd/internal/sorted"
	"rcd/internal/text/steps"
	"rcd/model"
)

// levelStoppedBy is the feature level from which a service stores who has stopped it, and why.
const levelStoppedBy = 7

// This file implements the service commands. service_life.go derives a service's state from its
// job, and service_sweep.go handles readiness reports and unreachable hosts.

// Service returns the service with a name, or nil.
func (v *View) Service(name string) *model.Service { return v.services.get(name) }

// Services returns all services, sorted by name. The caller owns the slice.
func (v *View) Services() []*model.Service { return v.services.all() }

// serviceSet creates or replaces a service. The new job is queued immediately, without waiting for
// the old job to exit.
func (t *txn) serviceSet(b *command.ServiceSet) outcome {
	if b.Spec.Serves == nil {
		return reject(command.BadRequest, "the service has no name; give it one")
	}
	share, err := model.CleanShare(b.Share)
	if err != nil {
		return reject(command.BadRequest, "%s", err)
	}
	row := model.Service{Name: b.Spec.Serves.Service, Spec: b.Spec, Identity: b.Identity, Share: share}
	row.Spec.ClientKey = "" // it identifies this request, not each job
	row.Spec.NoResults = true
	row.AdminPriority = t.caller == model.RoleAdmin && row.Spec.Priority > 0
	old := t.services.get(row.Name)
	if a := t.checkServiceOwner(old, &row); a.Code != command.OK {
		return a
	}
	t.evicted = slices.Sorted(slices.Values(b.Evicted))
	if a := t.acceptService(&row); a.Code != command.OK {
		return a
	}
	var in inheritance
	if old != nil {
		// Read the old job's devices before ending it, which can drop its claim.
		in = t.inheritanceOfService(old)
		t.allowCorrection(&row, old)
		t.endJobOf(old, "service "+row.Name+" was set again", model.KillReplaced)
		t.work.unread = append(t.work.unread, old.Spec.Sources()...)
	}
	return outcome{jobs: []uint64{t.startServiceWith(row, "", in).Job}}
}

// checkServiceOwner rejects a service if another user owns its name or a service limit is reached.
// old is nil if the name is free.
func (v *View) checkServiceOwner(old, s *model.Service) outcome {
	if old != nil {
		if old.OwnedBy(s.Identity, s.Spec.Submitter) {
			return outcome{}
		}
		return reject(command.NotJobOwner, "%s; choose another name", ownerText(old, s.Identity, s.Spec.Submitter)).
			with(steps.ShowSelf, steps.ListServices)
	}
	own := 0
	for _, other := range v.services.scan {
		if other.Spec.Submitter == s.Spec.Submitter {
			own++
		}
	}
	switch {
	case own >= model.MaxServicesOfUser:
		return reject(command.LimitExceeded, "you have %d services, which is the limit; use rc service rm NAME to remove one", own).
			with(steps.ListServices)
	case v.services.len() >= model.MaxServices:
		return reject(command.LimitExceeded, "the cluster has %d services, which is the limit; use rc service rm NAME to remove one", model.MaxServices).
			with(steps.ListServices)
	}
	return outcome{}
}

// acceptService validates a service like a job submission, normalizes s.Spec, and marks its sources
// as needed.
func (t *txn) acceptService(s *model.Service) outcome {
	spec := s.Spec
	spec.SelectHosts()
	if a := t.checkSpec(&spec, s.Identity); a.Code != command.OK {
		return a
	}
	if a := t.checkQueue([]model.Job{t.newJob(&spec, s.Identity)}); a.Code != command.OK {
		return a
	}
	t.readSources(&spec)
	spec.After = nil // each start derives it from From
	s.Spec = spec
	return outcome{}
}

func ownerText(s *model.Service, identity, by string) string {
	if identity != s.Identity && (by == "" || by == s.Spec.Submitter) {
		return "service " + s.Name + " was set by " + s.Spec.Submitter + " with another token"
	}
	return "service " + s.Name + " belongs to " + s.Spec.Submitter
}

// ownedService returns a service that the caller may change, or a rejection. otherwise is the
// advice shown to a caller without permission.
func (v *View) ownedService(ref command.ServiceRef, otherwise string) (*model.Service, outcome) {
	s := v.services.get(ref.Name)
	switch {
	case s == nil:
		return nil, noService(ref.Name)
	case !ref.Admin && !s.OwnedBy(ref.Identity, ref.By):
		return nil, reject(command.NotJobOwner, "%s; %s", ownerText(s, ref.Identity, ref.By), otherwise).with(steps.ShowSelf, steps.ListServices)
	case badName(ref.By): // it is stored in the row
		return nil, reject(command.BadRequest, submitterTooLong)
	}
	return s, outcome{}
}

func noService(name string) outcome {
	return reject(command.NotFound, "no such service %q", short(name)).with(steps.ListServices)
}

// serviceStart starts a service that has no job, skipping any remaining restart backoff.
func (t *txn) serviceStart(b *command.ServiceStart) outcome {
	ref := b.ServiceRef
	ref.Admin = false // the job would run as the owner
	s, a := t.ownedService(ref, "only its owner can start it")
	if s == nil || s.State.HasJob() {
		return a
	}
	if s.SleptFor != 0 {
		t.wake(s, "started by "+s.Spec.Submitter)
		return outcome{}
	}
	row := *s
	t.evicted = nil
	if a := t.acceptService(&row); a.Code != command.OK {
		return a
	}
	row.FailedStarts, row.Exits, row.Restored = 0, 0, false
	return outcome{jobs: []uint64{t.startService(row, "").Job}}
}

const askOwnerOrAdmin = "ask its owner or an administrator"

func (t *txn) serviceStop(b *command.ServiceStop) outcome {
	if err := model.CheckKillReason(b.Reason); err != nil {
		return reject(command.BadRequest, "%v", err)
	}
	s, a := t.ownedService(b.ServiceRef, askOwnerOrAdmin)
	if s != nil && s.State != model.ServiceStopped {
		reason := serviceReason("stopped", s, b.ServiceRef) + quotedReason(b.Reason)
		t.endJobOf(s, "service "+s.Name+" "+reason, model.KillByUser)
		row := *t.enterState(*s, model.ServiceStopped, reason)
		if t.meta.Feature >= levelStoppedBy {
			row.StoppedBy = clip(killerName(jobOfService(s), b.By, !s.OwnedBy(b.Identity, b.By)))
			row.StopReason = b.Reason
			t.services.put(row)
		}
	}
	return a
}

// serviceRemove deletes a service, including its secrets, and kills its job.
func (t *txn) serviceRemove(b *command.ServiceRemove) outcome {
	s, a := t.ownedService(b.ServiceRef, askOwnerOrAdmin)
	if s == nil {
		return a
	}
	t.endJobOf(s, "service "+s.Name+" "+serviceReason("removed", s, b.ServiceRef), model.KillByUser)
	t.services.remove(s.Name)
	t.work.unread = append(t.work.unread, s.Spec.Sources()...)
	t.emit(command.Event{Kind: command.EventService, Service: s.Name, Job: s.Job, Reason: "removed", Headline: "removed"})
	return outcome{}
}

func serviceReason(verb string, s *model.Service, ref command.ServiceRef) string {
	return killReason(verb, jobOfService(s), ref.By, !s.OwnedBy(ref.Identity, ref.By))
}

// jobOfService returns a synthetic job row with a service's specification and owner, for functions
// that take a job.
func jobOfService(s *model.Service) *model.Job {
	return &model.Job{Number: s.Job, JobSpec: s.Spec, Identity: s.Identity}
}

func (t *txn) serviceWake(b *command.ServiceWake) outcome {
	s := t.services.get(b.Name)
	if s == nil {
		return noService(b.Name)
	}
	if s.State == model.ServiceSleeping {
		t.wake(s, "woken by a request")
	}
	return outcome{}
}

// namedService returns the name of the service that a command is about, or "".
func namedService(body any) string {
	switch b := body.(type) {
	case *command.ServiceSet:
		if b.Spec.Serves != nil {
			return b.Spec.Serves.Service
		}
	case *command.ServiceStart:
		return b.Name
	case *command.ServiceStop:
		return b.Name
	case *command.ServiceChange:
		return b.Name
	case *command.ServiceRemove:
		return b.Name
	case *command.ServiceWake:
		return b.Name
	}
	return ""
}

// sourceTest returns a predicate for the jobs and arrays whose results a service or unfinished job
// needs.
func (v *View) sourceTest() func(model.Dependency) bool {
	var keys []int64
	for _, s := range v.services.scan {
		for _, d := range s.Spec.Sources() {
			keys = append(keys, parentKey(d))
		}
	}
	slices.Sort(keys)
	return func(d model.Dependency) bool {
		_, found := slices.BinarySearch(keys, parentKey(d))
		return found || v.readers.any(d)
	}
}

// service verifies a service against its job.
func (c *checker) service(s *model.Service) {
	j := c.v.jobs.get(s.Job)
	live := j != nil && !j.State.Terminal()
	switch {
	case s.Spec.Serves == nil || s.Spec.Serves.Service != s.Name || !s.Spec.NoResults:
		c.found("service %s has the specification of another job", s.Name)
	case s.Job == 0 || s.Job > c.v.meta.LastJob:
		c.found("service %s has no job, or one above the counter", s.Name)
	case s.State.HasJob() && (!live || j.Serves == nil || j.Serves.Service != s.Name):
		c.found("service %s is %s without a job", s.Name, s.State)
	case s.State == model.ServiceReady && (j.State != model.JobRunning || !s.WasReady):
		c.found("service %s is ready, and job %d is not", s.Name, s.Job)
	case (s.State == model.ServiceRestarting) != (s.RestartUptimeMS != 0):
		c.found("service %s is %s, and restarts at %d", s.Name, s.State, s.RestartUptimeMS)
	case s.SleptFor != 0 && s.State != model.ServiceSleeping && s.State != model.ServiceRestarting:
		c.found("service %s is %s, and sleeps for job %d", s.Name, s.State, s.SleptFor)
	case s.FailedStarts > model.MaxFailedStarts && !s.Proven:
		c.found("service %s has %d failed starts", s.Name, s.FailedStarts)
	case len(s.Spec.SecretValues()) < len(s.Spec.Secrets):
		c.found("service %s lacks the value of a secret", s.Name)
	}
}

// serves verifies that a service job is either the current one, finished, or being killed.
func (c *checker) serves(j *model.Job) {
	if j.Serves == nil {
		return
	}
	if s := c.v.servedBy(j); s != nil {
		c.service(s)
	} else if !j.State.Terminal() && !j.KillRequested {
		c.found("job %d is not the job of service %s, and is not being killed", j.Number, j.Serves.Service)
	}
}

// eachService is services.scan without allocations, for the loops that run after every entry.
func (v *View) eachService(visit func(string, *model.Service) bool) {
	sorted.MapTree(v.services.tree).Scan(func(name string, c any) bool {
		return visit(name, &c.(*cell[model.Service]).row)
	})
}
