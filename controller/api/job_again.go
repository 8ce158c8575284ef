package api

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"

	"rcd/controller/api/auth"
	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// This file implements rc again, which resubmits an earlier job. The leader builds the new request,
// because only the cluster state has the original job's full specification. The request then passes
// through all the checks of an ordinary submission.

func (s *server) againRoutes() []route {
	codes := func(more command.Code) []command.Code {
		return ownedCodes(more, command.BadSelector, command.PriorityOutOfRange, command.UnknownDevice, command.NoMatchingDevice,
			command.RuntimeAboveLimit, command.EnvTooLarge, command.QueueFull, command.TooManySelectors, command.FeatureRefused,
			command.HoldEnded, command.HoldWaiting, command.HoldFull, command.NoResults, command.SourceGone, command.LimitExceeded,
			command.HostOfGroup, command.AboveMax, wire.CodeBundleMissing, wire.CodeBundleUnsupported, wire.CodeNotReady, wire.CodeDiskFull)
	}
	return []route{
		{
			pattern: "POST /v1/jobs/{id}/again", role: model.RoleClient, write: change(s.again), submits: true,
			summary: "Submit your job again, with its files and options and the given changes. Resubmitting a service's job rolls the service back. An administrator cannot do this for others.",
			request: wire.AgainRequest{}, optional: true, status: http.StatusCreated, response: wire.Job{}, codes: codes(wire.CodeNoDevice),
		}, {
			pattern: "POST /v1/arrays/{id}/again", role: model.RoleClient, write: change(s.againArray), submits: true,
			summary: "Submit your array again, or only its members that have not succeeded. An administrator cannot do this for others.",
			request: wire.ArrayAgainRequest{}, optional: true, status: http.StatusCreated, response: wire.Resubmitted{}, codes: codes(command.ArrayTooLarge),
		},
	}
}

// again resubmits a job. A job from an array is resubmitted as a standalone job, with its parameter
// values filled in.
func (s *server) again(ctx context.Context, c *call, by wire.AgainRequest) (any, error) {
	v, err := s.viewForAgain(ctx, c, withoutFiles(by))
	if err != nil {
		return nil, err
	}
	var in wire.SubmitRequest
	job, err := v.exactJob(c.target)
	if err == nil {
		job = v.failedJobOf(job)
		in, err = v.resubmit(c.who, job, &by, "job "+job.ID())
	}
	if err != nil {
		if earlier := v.Job(v.submittedBy(c)); earlier != nil {
			return wireJob(c.who, earlier), nil
		}
		return nil, err
	}
	c.submitHints.inheritUmask(job)
	if job.Serves != nil {
		if c.queueSessionS > 0 { // an older client without --detach would kill the service's job on Ctrl-C
			return nil, badRequest("%s is a job of the service %s, which continues without its client; add --detach to roll the service back", job.ID(), job.Serves.Service)
		}
		if by.Priority == nil {
			in.Priority -= int(job.AddedPriority)
		}
		answer, err := s.setBack(ctx, c, v, job.Serves, in)
		return answer, explainGone(err, c.target, &by)
	}
	if job.Template != nil {
		member := *job
		member.Command, member.Env, member.Secrets = in.Command, in.Env, in.Secrets
		sizes := model.Template{Spec: member.JobSpec, Each: job.Template.Each}
		if command, env := sizes.LargestBytes(); command+env > model.MaxExpandedBytes {
			return nil, badRequest("with its values, the job would have more than %d bytes; pass large values in a file", model.MaxExpandedBytes)
		}
		expanded := member.Expanded()
		in.Command, in.Env = expanded.Command, expanded.Env
	}
	if job.KeptBy != 0 {
		c.repeats = job.Number
	}
	c.again = v.recorded(model.Repeat{Number: job.FirstRank()})
	answer, err := s.submit(ctx, c, in)
	return answer, explainGone(err, c.target, &by)
}

// withoutFiles returns a request without the details of its uploaded project files. Retries are
// recognized by comparing requests in this form, because the user's files may change between two
// tries.
func withoutFiles(by wire.AgainRequest) wire.AgainRequest {
	by.Bundle, by.Files = nil, by.Files || by.Bundle != nil
	by.Mirror = nil
	return by
}

// viewForAgain returns the current cluster state for a resubmission. It also stores request, as the
// client sent it, in c.origin, which is compared to recognize a retry. Comparing the resulting job
// specification would not work, because that is copied from the original job, which may change
// between tries.
func (s *server) viewForAgain(ctx context.Context, c *call, request any) (v *view, err error) {
	if c.origin, err = json.Marshal(request); err != nil {
		return nil, err
	}
	if v, err = s.viewOnce(ctx, ReadOptions{}); err == nil {
		c.index = v.Index()
	}
	return v, err
}

// submittedBy returns the number of the first job that an earlier try of request c created, or 0 if
// c is not a retry. A retry must return that job even if the original job, which c asks to rerun,
// has since been deleted.
func (v *view) submittedBy(c *call) uint64 {
	r := c.request()
	switch known := v.RequestFor(r.Scope, r.ID); {
	case known == nil || !bytes.Equal(known.Digest, r.Digest):
		return 0
	case len(known.Jobs) > 0:
		return known.Jobs[0]
	default:
		return known.Array
	}
}

const savedNeedsResume = "resume_saved chooses the version of the job that is resumed; add resume"

// resubmit builds the request that reruns job, applying the changes in the argument by. It returns
// an error if the caller may not rerun the job. The argument what names the job or its array in
// error messages, as in "job j-12".
func (v *view) resubmit(who auth.Identity, job *model.Job, by *wire.AgainRequest, what string) (wire.SubmitRequest, error) {
	if err := checkRepeater(who, job, by.Submitter, what); err != nil {
		return wire.SubmitRequest{}, err
	}
	if err := v.checkRepeatable(job, by); err != nil {
		return wire.SubmitRequest{}, err
	}
	if by.ResumeSaved && !by.Resume {
		return wire.SubmitRequest{}, badRequest(savedNeedsResume)
	}
	in, err := changed(requestOf(job), by)
	if err == nil {
		err = cmp.Or(checkSecretsGiven(job, &in, what), v.checkLeavesPart(&in, by, what))
	}
	if by.Resume {
		in.Resume = job.ID()
	}
	if by.KeepSeconds == nil {
		in.KeepSeconds = v.inheritedKeep(&in)
	}
	return in, err
}

// checkLeavesPart returns an error if a rerun asks for a whole GPU, but would stay on the part that
// the original job named.
func (v *view) checkLeavesPart(in *wire.SubmitRequest, by *wire.AgainRequest, what string) error {
	wantsWhole := by.VRAMBytes != nil && *by.VRAMBytes == 0 && by.DeviceID == ""
	if d := v.Device(in.DeviceID); wantsWhole && d != nil && d.IsPart() {
		return badRequest("%s is tied to %s, which is a part of a GPU; for a whole GPU, add --gpus 1 or --device", what, d.ID)
	}
	return nil
}

// checkRepeater returns an error unless the caller owns the job that it wants to rerun. Unlike
// checkOwner, it makes no exception for administrators, because the new job would have the owner's
// secrets and files.
func checkRepeater(who auth.Identity, job *model.Job, submitter, what string) error {
	next := "submit a job of your own with rc run"
	switch submitter = submitterOf(who, submitter); {
	case submitter != "" && job.OwnedBy(who.Scope, submitter):
		return nil
	case who.Scope == job.Identity:
		next = "if that is you, use --as " + textfmt.ShellWord(job.Submitter)
	case job.Account() == "":
		next = "if that is you, use the token that submitted it"
	}
	return refuse(string(command.NotJobOwner), "%s belongs to %s, and only its owner can submit it again; %s", what, job.Submitter, next).
		with(steps.ShowSelf, steps.ListOwnJobs)
}

// checkRepeatable returns an error if a job cannot be rerun because it depended on something that
// is no longer available, such as its client, its stdin, its files or the GPU reservation (hold)
// that it ran in.
func (v *view) checkRepeatable(job *model.Job, by *wire.AgainRequest) error {
	switch hold := v.Job(job.Hold); {
	case job.Kind == model.KindHold:
		return badRequest("%s is a hold, which runs no command; take another one with rc hold", job.ID())
	case job.Kind == model.KindCopy:
		return badRequest("%s is a file transfer, which needs its client; run rc cp again", job.ID())
	case job.OwnProgram():
		return badRequest("%s is an rc ssh or rc forward connection; repeat that command", job.ID())
	case job.Stdio != model.StdioLogs && by.Stdio == nil:
		return badRequest(`job %s had the stdio mode %s, and its input is not stored; set stdio and attach, or set it to "" for no input`, job.ID(), job.Stdio)
	case job.Files && by.Bundle == nil && !by.Files:
		return refuse(wire.CodeBundleMissing, "the files of job %s were copied to its host, and the cluster has not stored them; send them again with --sync DIR", job.ID())
	case job.Hold != 0 && by.Hold+by.Job == "" && !moves(by) && (hold == nil || hold.State.Terminal()):
		return refuse(string(command.HoldEnded), "job %s ran inside %s, which has ended; name another hold with --in, or devices with --gpus, --select or --device",
			job.ID(), model.JobID(job.Hold)).with(steps.ShowQueue)
	}
	return nil
}

// explainGone adds advice to resend the files if err says that the original job's uploaded project
// (its bundle) is no longer stored. It returns other errors unchanged.
func explainGone(err error, id string, by *wire.AgainRequest) error {
	if refused, ok := errors.AsType[*refusal](err); ok && refused.code == wire.CodeBundleMissing && by.Bundle == nil {
		return refuse(refused.code, "the cluster no longer has the files of %s; send them again with --sync DIR", id)
	}
	return err
}

// againArray submits all members of an array again, or those that have not succeeded.
func (s *server) againArray(ctx context.Context, c *call, in wire.ArrayAgainRequest) (any, error) {
	compared := in
	compared.Job = withoutFiles(in.Job)
	v, err := s.viewForAgain(ctx, c, compared)
	if err != nil {
		return nil, err
	}
	answer, err := s.againMembers(ctx, c, v, &in)
	if first := v.submittedBy(c); first != 0 && errors.As(err, new(*refusal)) {
		return v.resubmitted(c.who, first)
	}
	return answer, explainGone(err, c.target, &in.Job)
}

// againMembers validates the request against the array as it is in v, and resubmits the selected
// members.
func (s *server) againMembers(ctx context.Context, c *call, v *view, in *wire.ArrayAgainRequest) (any, error) {
	a, err := v.exactArray(c.target)
	if err != nil {
		return nil, err
	}
	if err := checkRepeater(c.who, a.First, in.Job.Submitter, "array "+a.ID()); err != nil {
		return nil, err
	}
	submit := s.againBatch
	if a.Template != nil {
		submit = s.againTemplate
	}
	switch {
	case in.Failed && len(in.Each) > 0:
		return nil, badRequest("the failed members keep their values; omit --each or --failed")
	case in.Failed && !a.Ended():
		return nil, badRequest("array %s has not ended (%d queued, %d running); try again when it has", a.ID(), a.Queued, a.Running).
			with(suggest.RC("Wait for it", "wait", a.ID()))
	case in.Failed && a.AllSucceeded():
		return nil, badRequest("all members of array %s have succeeded; to run them again, omit --failed", a.ID())
	}
	c.submitHints.inheritUmask(a.First)
	c.again = v.recorded(model.Repeat{Number: a.Number, Array: true, Failed: in.Failed})
	answer, err := submit(ctx, c, v, a, in)
	// Tell the user if someone has already rerun the array's failed jobs. Skip this for a retried
	// request, because lastRepair would then find the rerun that the first try created.
	if out, ok := answer.(wire.Resubmitted); ok && err == nil && in.Failed && v.submittedBy(c) == 0 {
		out.RepairedBy = v.lastRepair(a.Number)
		return out, nil
	}
	return answer, err
}

// resubmitted builds the response to a request to rerun an array. number identifies what the
// request created, which is either an array or a single job.
func (v *view) resubmitted(who auth.Identity, number uint64) (any, error) {
	if a := v.Array(number); a != nil {
		out := v.wireArray(a)
		out.SharedHosts = v.SharedHosts(a.First)
		return wire.Resubmitted{Array: &out}, nil
	}
	if job := v.Job(number); job != nil {
		out := wireJob(who, job)
		out.SharedHosts, out.Cards = v.SharedHosts(job), v.cardsOf(job)
		out.LimitOfDevice = inheritsLimit(job)
		return wire.Resubmitted{Job: &out}, nil
	}
	return nil, refuse(wire.CodeNotFound, "the jobs for this request ID have been deleted; submit again with a new ID").with(steps.ListJobs)
}

// selected returns the jobs of an array that are to be rerun: all of them or, if failed is set,
// those that did not succeed. deleted counts further jobs that would qualify, but have been deleted
// from the job history.
func (v *view) selected(a *model.ArraySummary, failed bool) (members []*model.Job, deleted int) {
	members = v.ArrayMembers(a.Number)
	// a.Size can be too small for a batch that lost jobs from the history before the cluster
	// reached feature level 3. An array's jobs have consecutive numbers, so the highest remaining
	// number gives a lower bound on the true size.
	size := max(a.Size, int(members[len(members)-1].Number-a.Number)+1)
	if !failed {
		return members, size - len(members)
	}
	members = slices.DeleteFunc(members, func(j *model.Job) bool { return j.State == model.JobSucceeded })
	return members, size - a.Succeeded - len(members)
}

// errDeleted returns the API error for a rerun of an array, some of whose jobs have been deleted
// from the job history.
func errDeleted(a *model.ArraySummary, deleted int, failed, canRepeatAll bool) error {
	which, next := "", "resubmit individual members, or use rc run"
	if failed {
		which = " that did not succeed"
	}
	if canRepeatAll {
		next = "omit --failed to run all members again"
	}
	return refuse(wire.CodeNotFound, "the history no longer has %s of array %s%s; %s", textfmt.Count(deleted, "member"), a.ID(), which, next).
		with(steps.ListMembers(a.ID()))
}

// againTemplate resubmits an array that was generated from a job template and lists of parameter
// values.
func (s *server) againTemplate(ctx context.Context, c *call, v *view, a *model.ArraySummary, in *wire.ArrayAgainRequest) (any, error) {
	resumes, err := v.resumedMembers(a, in)
	if err != nil {
		return nil, err
	}
	original := &model.Job{Number: a.First.Number, JobSpec: a.Template.Spec, Identity: a.First.Identity, RuntimeRequested: a.Template.Spec.MaxRuntimeS > 0}
	job, err := v.resubmit(c.who, original, &in.Job, "array "+a.ID())
	if err != nil {
		return nil, err
	}
	job.Resume = "" // replaced by resumes, which names a different earlier job for each new one
	each, err := changedAxes(a.Template.Each, modelAxes(in.Each))
	if err != nil {
		return nil, err
	}
	request := wire.ArrayRequest{Job: job, Each: each, AtOnce: a.AtOnce, MaxFails: a.MaxFails}
	override(&request.AtOnce, in.AtOnce)
	override(&request.MaxFails, in.MaxFails)
	var only []uint32
	if len(in.Each) == 0 {
		if only, err = v.combinations(a, in.Failed); err != nil {
			return nil, err
		}
	}
	answer, err := s.submitCombinations(ctx, c, request, only, resumes)
	if array, ok := answer.(wire.Array); ok && err == nil {
		return wire.Resubmitted{Array: &array}, nil
	}
	return nil, err
}

// resumedMembers returns, for each job of the new array in order, the number of the earlier job
// whose result files it starts with. It returns nil if the request does not ask to resume.
func (v *view) resumedMembers(a *model.ArraySummary, in *wire.ArrayAgainRequest) (numbers []uint64, err error) {
	if !in.Job.Resume {
		return nil, nil
	}
	if len(in.Each) > 0 {
		return nil, badRequest("members that resume keep their values; omit --each or --resume, or read all results with --from %s", a.ID())
	}
	members, deleted := v.selected(a, in.Failed)
	if deleted > 0 {
		return nil, errDeleted(a, deleted, in.Failed, false)
	}
	for _, j := range members {
		numbers = append(numbers, j.Number)
	}
	return numbers, nil
}

// combinations returns which of an array's combinations of parameter values to rerun, as ascending
// indexes. nil means all combinations. If failed is set, it omits those whose jobs succeeded.
func (v *view) combinations(a *model.ArraySummary, failed bool) (indexes []uint32, err error) {
	size, err := model.CheckAxes(a.Template.Each)
	complete := a.Size == size // false if a is itself a rerun of only some combinations
	repeatsAll := complete && !failed
	if err != nil || repeatsAll {
		return nil, err
	}
	members, deleted := v.selected(a, failed)
	if deleted == 0 {
		for _, j := range members {
			indexes = append(indexes, uint32(j.Index()))
		}
		return indexes, nil
	}
	if !complete || a.Pruned.Succeeded > 0 {
		return nil, errDeleted(a, deleted, failed, complete)
	}
	for i := range uint32(size) { // no deleted job succeeded, so rerun those too
		if j := v.Job(a.Number + uint64(i)); j == nil || j.State != model.JobSucceeded {
			indexes = append(indexes, i)
		}
	}
	return indexes, nil
}

// againBatch resubmits an array that was submitted as a list of separate jobs (POST
// /v1/jobs:batch).
func (s *server) againBatch(ctx context.Context, c *call, v *view, a *model.ArraySummary, in *wire.ArrayAgainRequest) (any, error) {
	members, deleted := v.selected(a, in.Failed)
	switch limits := func(n *int) bool { return n != nil && *n != 0 }; {
	case len(in.Each) > 0 || limits(in.AtOnce) || limits(in.MaxFails):
		return nil, badRequest("array %s is a batch of separate jobs, without values and limits; omit --each, --at-once and --max-fails", a.ID())
	case !c.startBy.IsZero():
		return nil, badRequest("array %s is a batch of separate jobs, without a queue timeout; omit --timeout", a.ID())
	case deleted > 0:
		return nil, errDeleted(a, deleted, in.Failed, false)
	}
	// The changes are copied into every job of the new batch, so limit their total size.
	if changes, err := json.Marshal(in.Job); err != nil || len(changes)*len(members) > wire.MaxBody {
		return nil, badRequest("the changes are too large to repeat them for the %d jobs of array %s; pass large values in a file", len(members), a.ID())
	}
	var batch wire.BatchRequest
	for _, member := range members {
		job, err := v.resubmit(c.who, member, &in.Job, "job "+member.ID()+" of the array")
		if err != nil {
			return nil, err
		}
		batch.Jobs = append(batch.Jobs, job)
	}
	if _, err := s.submitBatch(ctx, c, batch); err != nil {
		return nil, err
	}
	v, err := s.viewOnce(ctx, ReadOptions{Stale: true}) // the new jobs are already in the local state
	if err != nil {
		return nil, err
	}
	return v.resubmitted(c.who, v.submittedBy(c))
}
