package api

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"

	"rcd/controller/api/auth"
	"rcd/controller/api/eventlog"
	"rcd/fsm/command"
	"rcd/internal/text/nearest"
	"rcd/internal/text/oldtext"
	"rcd/internal/text/steps"
	"rcd/model"
	"rcd/wire"
)

func (s *server) serviceRoutes() []route {
	// Starting a service validates its job against the current cluster again, so these routes can
	// return the same error codes as a job submission.
	startCodes := func(more ...command.Code) []command.Code {
		return ownedCodes(append(more, command.UnknownDevice, command.NoMatchingDevice, command.RuntimeAboveLimit, command.EnvTooLarge,
			command.QueueFull, command.TooManySelectors, command.SourceGone, command.FeatureRefused, command.HostOfGroup, command.AboveMax, wire.CodeDiskFull)...)
	}
	return []route{
		{
			pattern: "GET /v1/services", role: model.RoleViewer, show: (*view).listServices, contacts: true, changes: servicesInterest,
			summary: "List the services by name.",
			query:   waitParams, response: wire.ServiceList{},
		}, {
			pattern: "GET /v1/services/{id}", role: model.RoleViewer, show: (*view).showService, contacts: true, changes: serviceInterest, class: quick,
			summary: "Show one service by its name. Every controller serves its program at " + wire.ServicePrefix + "NAME/.",
			query:   waitParams, response: wire.Service{}, codes: []command.Code{wire.CodeNotFound},
		}, {
			pattern: "PUT /v1/services/{id}", role: model.RoleClient, write: change(s.setService), submits: true,
			summary: "Create a service with this name, or replace the job and options of a service that you own, and start it. The service becomes ready asynchronously.",
			request: wire.ServiceRequest{}, response: wire.Service{},
			codes: startCodes(command.BadSelector, command.PriorityOutOfRange, command.NoResults, command.LimitExceeded,
				wire.CodeBundleMissing, wire.CodeBundleUnsupported, wire.CodeNotReady),
		}, {
			pattern: "POST /v1/services/{id}/start", role: model.RoleClient, write: change(s.startService),
			summary: "Start your service, unless it has a job. The service becomes ready asynchronously.",
			request: wire.ServiceChange{}, optional: true, response: wire.Service{}, codes: startCodes(),
		}, {
			pattern: "POST /v1/services/{id}/change", role: model.RoleClient, write: change(s.changeServiceOptions),
			summary: "Change who can call your service, or when it sleeps. Its job continues.",
			request: wire.ServiceChangeRequest{}, response: wire.Service{}, codes: ownedCodes(command.FeatureRefused),
		}, {
			pattern: "POST /v1/services/{id}/stop", role: model.RoleClient, write: change(s.stopService),
			summary: "Stop a service until its owner starts it. Its job finishes the open requests and ends after the response.",
			request: wire.ServiceStopRequest{}, optional: true, response: wire.Service{}, codes: ownedCodes(command.FeatureRefused),
		}, {
			pattern: "DELETE /v1/services/{id}", role: model.RoleClient, write: change(s.removeService),
			summary: "Stop a service, and delete it with its files and secrets.",
			request: wire.ServiceChange{}, optional: true, codes: ownedCodes(command.FeatureRefused),
		},
	}
}

// setService creates or replaces a service. A retry with the same request ID returns the service's
// current state.
func (s *server) setService(ctx context.Context, c *call, in wire.ServiceRequest) (any, error) {
	body, err := s.serviceSet(ctx, c, c.target, in)
	if err != nil {
		return nil, err
	}
	before, err := s.viewOnce(ctx, ReadOptions{Stale: true})
	if err != nil {
		return nil, err
	}
	out, err := s.changeService(ctx, c, body)
	if old := before.Service(c.target); old != nil && old.WasReady && model.JobID(old.Job) != out.Job {
		out.Replaces = model.JobID(old.Job)
	}
	return out, err
}

// setBack rolls a service back to the configuration of one of its earlier jobs, and returns the new
// job. The last two arguments are the earlier job's service options and its submission request. The
// list of users who may call the service is not rolled back, because the owner may have removed
// someone since then.
func (s *server) setBack(ctx context.Context, c *call, v *view, serves *model.Serves, in wire.SubmitRequest) (any, error) {
	request := wire.ServiceRequest{Job: in, Ready: serves.Ready, YieldAfterSeconds: serves.YieldAfterMS / 1000}
	if current := v.Service(serves.Service); current != nil {
		request.Share = current.Share
	}
	body, err := s.serviceSet(ctx, c, serves.Service, request)
	if err != nil {
		return nil, err
	}
	if _, err := s.propose(ctx, c, body); err != nil {
		return nil, err
	}
	if v, err = s.viewOnce(ctx, ReadOptions{Stale: true}); err != nil { // a local read already sees the change
		return nil, err
	}
	job, err := v.exactJob(model.JobID(v.submittedBy(c)))
	if err != nil {
		return nil, err
	}
	out := wireJob(c.who, job)
	out.SharedHosts = s.sharedHosts(ctx, job)
	return out, nil
}

// serviceSet builds the Raft command that creates or replaces the named service. It first validates
// the request and confirms that the controllers store the job's files.
func (s *server) serviceSet(ctx context.Context, c *call, name string, in wire.ServiceRequest) (*command.ServiceSet, error) {
	spec, err := c.serviceSpec(name, in)
	if err != nil {
		return nil, err
	}
	share, err := model.CleanShare(in.Share)
	if err != nil {
		return nil, badRequest("%v", err)
	}
	in.Job, _ = withoutBundle(in.Job)
	// As for ordinary jobs, a retry may differ from the original request in these fields.
	in.Job.ClientCwd, in.Job.ClientVenv = "", ""
	if c.compared, err = json.Marshal(in); err != nil {
		return nil, err
	}
	v, err := s.viewOnce(ctx, ReadOptions{Stale: true}) // for the feature level, which never decreases
	if err != nil {
		return nil, err
	}
	c.submitHints.setUmask(v, &spec)
	job := &command.JobEnqueue{Jobs: []model.JobSpec{spec}}
	if err := s.checkAnyGPU(ctx, in.Job, c.request()); err != nil {
		return nil, err
	}
	if err := s.confirmBundles(ctx, c, job.Jobs, c.request()); err != nil {
		return nil, err
	}
	if err := s.findEvicted(ctx, c.who, job); err != nil {
		return nil, err
	}
	return &command.ServiceSet{Spec: job.Jobs[0], Identity: c.who.Scope, Share: share, Evicted: job.Evicted}, nil
}

// serviceSpec converts a request to a validated specification for the service's jobs.
func (c *call) serviceSpec(name string, in wire.ServiceRequest) (model.JobSpec, error) {
	if err := checkYieldAfter(in.YieldAfterSeconds); err != nil {
		return model.JobSpec{}, err
	}
	switch {
	case in.Job.IdempotencyKey != "":
		return model.JobSpec{}, badRequest("a service has no idempotency_key; use the header %s", wire.HeaderRequestID)
	case !c.startBy.IsZero() || c.queueSessionS > 0:
		return model.JobSpec{}, badRequest("a service waits until it gets its devices; omit the headers %s and %s", wire.HeaderStartWithin, wire.HeaderQueueSession)
	}
	if err := model.CheckServiceName(name); err != nil {
		return model.JobSpec{}, badRequest("%v", err)
	}
	in.Job.Name, in.Job.Submitter = cmp.Or(in.Job.Name, name), submitterOf(c.who, in.Job.Submitter)
	spec, err := in.Job.Spec()
	if err == nil {
		spec.Serves = &model.Serves{Service: name, Ready: in.Ready, YieldAfterMS: in.YieldAfterSeconds * 1000}
		err = spec.Validate()
	}
	return spec, specRefusal(err)
}

func checkYieldAfter(seconds int64) error {
	if seconds < 0 || seconds > model.MaxDurationS {
		return badRequest("yield_after_seconds is %d; use 0 to %d", seconds, model.MaxDurationS)
	}
	return nil
}

func (s *server) changeServiceOptions(ctx context.Context, c *call, in wire.ServiceChangeRequest) (_ any, err error) {
	body := &command.ServiceChange{ServiceRef: c.serviceRef(in.ServiceChange), SetShare: in.Share != nil, SetYieldAfter: in.YieldAfterSeconds != nil}
	if !body.SetShare && !body.SetYieldAfter {
		return nil, badRequest("the request changes nothing; give share or yield_after_seconds")
	}
	if body.SetShare {
		if body.Share, err = model.CleanShare(*in.Share); err != nil {
			return nil, badRequest("%v", err)
		}
	}
	if body.SetYieldAfter {
		if err := checkYieldAfter(*in.YieldAfterSeconds); err != nil {
			return nil, err
		}
		body.YieldAfterMS = *in.YieldAfterSeconds * 1000
	}
	return s.changeService(ctx, c, body)
}

func (s *server) startService(ctx context.Context, c *call, in wire.ServiceChange) (any, error) {
	return s.changeService(ctx, c, &command.ServiceStart{ServiceRef: c.serviceRef(in)})
}

func (s *server) stopService(ctx context.Context, c *call, in wire.ServiceStopRequest) (any, error) {
	return s.changeService(ctx, c, &command.ServiceStop{ServiceRef: c.serviceRef(in.ServiceChange), Reason: in.Reason})
}

func (s *server) removeService(ctx context.Context, c *call, in wire.ServiceChange) (any, error) {
	_, err := s.propose(ctx, c, &command.ServiceRemove{ServiceRef: c.serviceRef(in)})
	return nil, err
}

func (c *call) serviceRef(in wire.ServiceChange) command.ServiceRef {
	return command.ServiceRef{Name: c.target, By: submitterOf(c.who, in.Submitter), Identity: c.who.Scope, Admin: c.who.Role == model.RoleAdmin}
}

// changeService proposes a command, and returns the updated state of the service in the URL path.
func (s *server) changeService(ctx context.Context, c *call, body any) (wire.Service, error) {
	if _, err := s.propose(ctx, c, body); err != nil {
		return wire.Service{}, err
	}
	v, err := s.viewOnce(ctx, ReadOptions{Stale: true}) // a local read already sees the change
	if err != nil {
		return wire.Service{}, err
	}
	service, err := v.service(c.target)
	if err != nil {
		return wire.Service{}, err
	}
	out := v.wireService(c.who, service)
	if job := v.Job(service.Job); job != nil && !job.State.Terminal() && service.State.HasJob() && len(job.Secrets) > 0 {
		out.SharedHosts = v.SharedHosts(job)
	}
	return out, nil
}

// service looks up a service by name, or returns a not-found error.
func (v *view) service(name string) (*model.Service, error) {
	if s := v.Service(name); s != nil {
		return s, nil
	}
	var names []string
	for _, s := range v.Services() {
		names = append(names, s.Name)
	}
	if meant := nearest.Word(name, names); meant != "" {
		return nil, refuse(wire.CodeNotFound, "no such service %.50q (did you mean %q?)", name, meant).with(steps.ListServices)
	}
	return nil, refuse(wire.CodeNotFound, "no such service %.50q", name).with(steps.ListServices)
}

func (v *view) listServices(_ *http.Request, who auth.Identity) (any, error) {
	out := wire.ServiceList{Services: []wire.Service{}}
	for _, s := range v.Services() {
		out.Services = append(out.Services, v.wireService(who, s))
	}
	return out, nil
}

func (v *view) showService(r *http.Request, who auth.Identity) (any, error) {
	s, err := v.service(r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	return v.wireService(who, s), nil
}

// wireService returns a service's API representation. Only the owner and administrators see the
// program's listening address, because connecting to it directly requires no token. Only the owner
// sees the setup script.
func (v *view) wireService(who auth.Identity, s *model.Service) wire.Service {
	out := wire.Service{
		Name: s.Name, Owner: s.Spec.Submitter, State: s.State.String(), Reason: s.Reason, Since: wireTime(s.SinceMS),
		Path: wire.ServicePrefix + s.Name + "/", Command: append([]string{}, s.Spec.Command...), Image: s.Spec.Image,
		Ready: s.Spec.Serves.Ready, YieldAfterSeconds: s.Spec.Serves.YieldAfterMS / 1000, Share: s.Share,
		FailedStarts: int(s.FailedStarts), StoppedBy: s.StoppedBy, StopReason: s.StopReason,
	}
	out.Setup = shownSetup(s.Spec.Setup, s.OwnedBy(who.Scope, ""))
	if s.StoppedBy == "" && s.State == model.ServiceStopped {
		out.StoppedBy, out.StopReason = oldtext.Stop(s.Reason)
	}
	v.addActivity(&out, who, s)
	if s.State == model.ServiceRestarting {
		out.RestartAt = optionalTime(s.RestartAtMS)
	}
	if s.Job != 0 {
		out.Job = model.JobID(s.Job)
	}
	job := v.Job(s.Job)
	if job == nil {
		return out
	}
	out.JobState = job.State.String()
	v.addKeptOfService(&out, s, job)
	if !job.State.Active() {
		return out
	}
	out.Devices = job.Devices
	if who.Role == model.RoleAdmin || s.OwnedBy(who.Scope, "") {
		out.Listener = s.Listener
	}
	if at, err := netip.ParseAddrPort(out.Listener); err == nil && !at.Addr().Unmap().IsLoopback() {
		out.Warnings = append(out.Warnings, fmt.Sprintf(
			"the program listens on %s, so other machines may reach it on %s without a token; bind it to 127.0.0.1", s.Listener, job.Host))
	}
	if text := v.lentText(job); text != "" {
		out.Warnings = append(out.Warnings, text)
	}
	out.NoContact = v.onUnreachableHost(job) && s.State.HasJob()
	if out.NoContact {
		out.Warnings = append(out.Warnings, fmt.Sprintf("there is no contact with host %s; if that continues, a new job replaces %s", job.Host, job.ID()))
	}
	return out
}

// serviceOf returns the name of the service that j runs, or "" for an ordinary job.
func serviceOf(j *model.Job) string {
	if j.Serves == nil {
		return ""
	}
	return j.Serves.Service
}

// countServices counts the services by state.
func (v *view) countServices() map[string]int {
	counts := map[string]int{}
	for _, s := range v.Services() {
		counts[s.State.String()]++
	}
	return counts
}

func ofService(r *eventlog.Record) bool { return r.Kind == command.EventService }

// servicesInterest selects the events that wake a long poll of the service list. It includes all
// job events, because an event does not say whether its job belongs to a service.
func servicesInterest(*view, *http.Request) (interest, error) {
	return interest{related: func(r *eventlog.Record) bool { return ofService(r) || r.OfJobs() }, settle: listSettle}, nil
}

func serviceInterest(v *view, r *http.Request) (interest, error) {
	s, err := v.service(r.PathValue("id"))
	if err != nil {
		return interest{}, err
	}
	return interest{job: s.Job, related: ofService}, nil
}

// addKeptOfService sets the fields of out that say how long a service can keep its GPUs: the time
// limit of its newest job j, and any reservation that holds the GPUs after a failed start. It also
// adds a warning if the service must leave a host that is being prepared for maintenance.
func (v *view) addKeptOfService(out *wire.Service, s *model.Service, j *model.Job) {
	if s.State.HasJob() {
		out.EndBy = endBy(j)
		if !j.RuntimeRequested && j.EndByMS == 0 {
			out.HostLimitSeconds = j.MaxRuntimeS
		}
	}
	if hold := v.HoldOf(s); hold != nil {
		out.KeptBy = hold.ID()
		out.KeptUntil = optionalTime(cmp.Or(hold.StartedAtMS, hold.SubmittedAtMS) + hold.MaxRuntimeS*1000)
	}
	if s.Leaving {
		out.Warnings = append(out.Warnings, "host "+j.Host+
			" is drained; the service moves when devices are free elsewhere, and queues at the deadline or when only services are left there")
	}
}
