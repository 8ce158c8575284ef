package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"time"

	"rcd/controller/api/auth"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/model"
	"rcd/raftnode"
	"rcd/wire"
)

// filesSessionS is how long a job that waits for files keeps its devices without a heartbeat of its
// client, in seconds, unless the client names another time.
const filesSessionS = 600

// submit queues a job. A known request ID returns the current row of the earlier job.
func (s *server) submit(ctx context.Context, c *call, in wire.SubmitRequest) (any, error) {
	spec, err := c.jobSpec(in)
	if err != nil {
		return nil, err
	}
	if err := checkSubmitOfJob(c.who, &spec); err != nil {
		return nil, err
	}
	if err := s.checkOuterSecrets(ctx, c.who, spec); err != nil {
		return nil, err
	}
	if err := s.checkInherited(ctx, spec); err != nil {
		return nil, err
	}
	in, bundled := withoutBundle(in)
	if in.ClientCwd, in.ClientVenv = "", ""; bundled || spec.ClientCwd != "" || spec.ClientVenv != "" {
		if c.compared, err = json.Marshal(in); err != nil {
			return nil, err
		}
	}
	request, also, err := submitRequests(c, "k:", in.IdempotencyKey)
	if err != nil {
		return nil, err
	}
	if err := s.checkAnyGPU(ctx, in, request, also); err != nil {
		return nil, err
	}
	if err := s.confirmBundles(ctx, c, []model.JobSpec{spec}, request, also); err != nil {
		return nil, err
	}
	if spec.Hold == 0 && spec.Of == 0 && spec.Kind != model.KindCopy { // otherwise it is never queued
		if spec.SessionS == 0 {
			spec.SessionS, spec.SessionQueue = c.queueSessionS, c.queueSessionS > 0
			if spec.Files && spec.SessionS == 0 {
				spec.SessionS, spec.SessionQueue = filesSessionS, true
			}
		}
		if !c.startBy.IsZero() {
			spec.StartWithinMS = time.Until(c.startBy).Milliseconds()
			if spec.StartWithinMS <= 0 {
				spec.StartWithinMS = model.StartNever
			}
		}
	}
	body := &command.JobEnqueue{Jobs: []model.JobSpec{spec}, FromJob: auth.Job(c.who), Repeats: c.repeats, Again: c.again}
	if err := s.findEvicted(ctx, c.who, body); err != nil {
		return nil, err
	}
	result, err := s.proposeBoth(ctx, c, request, also, body)
	if err != nil {
		return nil, err
	}
	if len(result.Jobs) == 0 {
		return nil, refuse(wire.CodeNotFound,
			"the job for this request ID has been deleted; submit again with a new ID").with(steps.ListJobs)
	}
	out := wireJob(c.who, result.Jobs[0])
	out.Cards = s.cardsAfterSubmit(ctx, result.Jobs[0])
	out.LimitOfDevice = inheritsLimit(result.Jobs[0])
	out.SharedHosts = s.sharedHosts(ctx, result.Jobs[0])
	out.DiskWarning = s.diskWarning(result.Jobs[0])
	return out, nil
}

// anyGPU is the selector of a submit for which the user has named no device.
const anyGPU = "vram"

// checkAnyGPU refuses a submit for any GPU in a cluster without GPUs. The client then requests any
// device. The user has made only one submit, so the first attempt stays out of the log and the audit.
func (s *server) checkAnyGPU(ctx context.Context, in wire.SubmitRequest, requests ...command.Request) error {
	if in.Selector != anyGPU || in.Count != 0 {
		return nil
	}
	// The local state is enough to find a GPU, so the usual submit does not wait for a read.
	if v, err := s.viewOnce(ctx, ReadOptions{Stale: true}); err == nil && v.HasLabel(anyGPU) {
		return nil
	}
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return err
	}
	if v.repeats(requests) || v.HasLabel(anyGPU) {
		return nil
	}
	return refuse(string(command.NoMatchingDevice), "no registered device matches %q", anyGPU).with(steps.ListDevices)
}

// repeats reports whether the lease table has accepted one of the requests before.
func (v *view) repeats(requests []command.Request) bool {
	return slices.ContainsFunc(requests, func(r command.Request) bool {
		known := v.RequestFor(r.Scope, r.ID)
		return known != nil && (!r.Strict || bytes.Equal(known.Digest, r.Digest))
	})
}

// submitRequests returns the request IDs of a submit. Each identifies the submit. The header
// Idempotency-Key rejects a different body. The body field returns the earlier job, whatever the
// body contains, as in the ancestor. If the caller sent only the field, the ID that this controller
// generated comes second. The prefix separates the keys of jobs from those of arrays.
func submitRequests(c *call, prefix, clientKey string) (header, field command.Request, err error) {
	if clientKey == "" {
		return c.request(), field, nil
	}
	if len(clientKey) > command.MaxRequestID {
		return header, field, badRequest("idempotency_key has %d bytes; use at most %d", len(clientKey), command.MaxRequestID)
	}
	field = command.Request{Scope: auth.OwnScope(c.who), ID: storedRequestID(prefix, clientKey), Digest: c.digest()}
	if c.generated {
		return field, header, nil
	}
	return c.request(), field, nil
}

// jobSpec converts a body to a valid job. The lease table checks what depends on the cluster.
func (c *call) jobSpec(in wire.SubmitRequest) (model.JobSpec, error) {
	in.Submitter = submitterOf(c.who, in.Submitter)
	spec, err := in.Spec()
	// A known idempotency_key returns the earlier job even for a body with invalid options. The lease
	// table rejects them if it does not know the key. The log then shows the command, which must have no secret.
	if err == nil && (in.IdempotencyKey == "" || len(spec.Secrets) > 0 || spec.ValidateOptions() == nil) {
		err = spec.Validate()
	}
	if err != nil {
		return spec, specRefusal(err)
	}
	return spec, checkLauncher(&spec)
}

// specRefusal returns the refusal for the error of an invalid job, or nil.
func specRefusal(err error) error {
	switch {
	case errors.Is(err, model.ErrPriority):
		return refuse(string(command.PriorityOutOfRange), "%v", err)
	case err != nil:
		return badRequest("%v", err)
	}
	return nil
}

// checkInherited validates jobs inside holds with the images that they inherit. The lease table is
// read only for a job that a container could not run.
func (s *server) checkInherited(ctx context.Context, specs ...model.JobSpec) error {
	for _, spec := range specs {
		if spec.Hold == 0 || spec.Image != "" || spec.OwnProgram() {
			continue
		}
		for _, name := range slices.Sorted(maps.Keys(spec.Env)) {
			invalid := model.CheckContainerVariable(name, spec.Env[name])
			if invalid == nil {
				continue
			}
			v, err := s.viewOnce(ctx, ReadOptions{})
			if err != nil {
				return err
			}
			if hold := v.Job(spec.Hold); hold != nil && hold.Image != "" {
				return badRequest("%v", invalid)
			}
			break
		}
	}
	return nil
}

// resolveJob returns the job in the path of a change, and the current view, on the leader. If the job
// has ended on one of several hosts, it is that of the first host on which it has not.
func (s *server) resolveJob(ctx context.Context, c *call) (*view, *model.Job, error) {
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return nil, nil, err
	}
	job, err := v.exactJob(c.target)
	if err == nil && job.State.Terminal() {
		ranks := v.Ranks(job)
		if i := slices.IndexFunc(ranks, func(j *model.Job) bool { return !j.State.Terminal() }); i >= 0 {
			job = ranks[i]
		}
	}
	return v, job, err
}

// kill requests the end of a job. The job shows the result.
func (s *server) kill(ctx context.Context, c *call, in wire.KillRequest) (any, error) {
	v, job, err := s.resolveJob(ctx, c)
	if err != nil {
		return nil, err
	}
	_, err = s.propose(ctx, c, &command.JobKill{
		Job:       job.Number,
		Reason:    in.Reason,
		Interrupt: in.Interrupt && v.FeatureLevel() >= command.LevelInterrupt,
		By:        submitterOf(c.who, in.Submitter),
		Identity:  c.who.Scope,
		Admin:     c.who.Role == model.RoleAdmin,
		Detached:  job.State.Active() && !s.backend.Attached(job.Host),
	})
	return nil, err
}

// submitBatch queues an array of jobs, all or none, under one request ID. A known request ID
// returns the current rows of the earlier jobs.
func (s *server) submitBatch(ctx context.Context, c *call, in wire.BatchRequest) (any, error) {
	body, err := c.batchSpecs(in)
	if err == nil {
		err = s.checkOuterSecrets(ctx, c.who, body.Jobs...)
	}
	if err == nil {
		err = s.checkInherited(ctx, body.Jobs...)
	}
	if err != nil {
		return nil, err
	}
	bundled := false
	for i := range in.Jobs {
		one, had := withoutBundle(in.Jobs[i])
		in.Jobs[i], bundled = one, bundled || had
	}
	if bundled {
		if c.compared, err = json.Marshal(in); err != nil {
			return nil, err
		}
	}
	request, also, err := submitRequests(c, "a:", in.IdempotencyKey)
	if err == nil {
		err = s.confirmBundles(ctx, c, body.Jobs, request, also)
	}
	if err == nil {
		err = s.findEvicted(ctx, c.who, body)
	}
	if err != nil {
		return nil, err
	}
	result, err := s.proposeBoth(ctx, c, request, also, body)
	out := wire.Batch{Jobs: wireJobs(c.who, result.Jobs), Repeat: result.Repeat}
	for i, j := range result.Jobs {
		out.Jobs[i].SharedHosts = s.sharedHosts(ctx, j)
		if i == 0 {
			out.Jobs[i].DiskWarning = s.diskWarning(j)
		}
	}
	return out, err
}

// batchSpecs converts the request to the command for the lease table.
func (c *call) batchSpecs(in wire.BatchRequest) (*command.JobEnqueue, error) {
	body := &command.JobEnqueue{Jobs: make([]model.JobSpec, 0, len(in.Jobs)), Again: c.again}
	for i, one := range in.Jobs {
		switch {
		case one.NoWait:
			return nil, badRequest("job %d of the array: no_wait is not possible in an array; submit this job separately", i+1)
		case one.IdempotencyKey != "":
			return nil, badRequest("job %d of the array: idempotency_key is a field of the array, not of its jobs", i+1)
		}
		one.IdempotencyKey = in.IdempotencyKey
		spec, err := c.jobSpec(one)
		if refused, ok := errors.AsType[*refusal](err); ok {
			return nil, refuse(refused.code, "job %d of the array: %s", i+1, refused.message).with(refused.steps...)
		}
		body.Jobs = append(body.Jobs, spec)
	}
	return body, nil
}

// heartbeat records that the client of a hold with a session is active. The leader keeps this in
// memory and writes no log entry.
func (s *server) heartbeat(ctx context.Context, c *call, in wire.HeartbeatRequest) (any, error) {
	v, job, err := s.resolveJob(ctx, c)
	if err != nil {
		return nil, err
	}
	if job.SessionS == 0 {
		return nil, badRequest("%s has no session; only jobs and holds submitted with session_seconds need heartbeats", job.ID())
	}
	if err := checkOwner(c.who, job, in.Submitter); err != nil {
		return nil, err
	}
	if job.State.Terminal() {
		return nil, refuse(wire.CodeJobEnded,
			"%s has ended (%s) and no longer reserves a device; submit another hold if you still need one", job.ID(), howEnded(job))
	}
	s.backend.RecordHeartbeat(job.Number)
	c.index = v.Index()
	return wire.HeartbeatAnswer{State: job.State.String(), KillRequested: job.KillRequested, SessionSeconds: job.SessionS}, nil
}

// gpus requests the current use of the GPUs of a job from its host, to which only the leader is connected.
func (s *server) gpus(ctx context.Context, c *call) (any, error) {
	v, job, err := s.resolveJob(ctx, c)
	if err != nil {
		return nil, err
	}
	c.index = v.Index()
	if job.State != model.JobRunning {
		return []wire.GPUUse{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, hostTimeout)
	defer cancel()
	conn, err := s.backend.Attach(ctx, job, 0, wire.StreamOpen{Job: job.ID(), GPUs: true})
	if errors.Is(err, raftnode.ErrNotLeader) {
		return nil, err
	}
	if err == nil {
		defer conn.Close()
		defer context.AfterFunc(ctx, func() { conn.Close() })()
		if frame, err := wire.ReadFrame(conn, nil); err == nil {
			if gpus, err := frame.GPUs(); err == nil {
				return gpus, nil
			}
		}
	}
	return []wire.GPUUse{}, nil
}

// checkOwner refuses a caller who does not own a job and has no admin token. If a
// request names no submitter (""), the token alone decides.
func checkOwner(who auth.Identity, job *model.Job, submitter string) error {
	if who.Role == model.RoleAdmin || job.OwnedBy(who.Scope, submitterOf(who, submitter)) {
		return nil
	}
	return refuse(string(command.NotJobOwner), "%s", fsm.NotOwnerAs(job, who.Scope, submitterOf(who, submitter))).
		with(steps.ShowSelf, steps.ListOwnJobs)
}

func howEnded(job *model.Job) string {
	if job.EndReason == "" {
		return job.State.String()
	}
	return job.State.String() + ": " + job.EndReason
}
