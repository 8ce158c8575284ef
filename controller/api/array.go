package api

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"time"

	"rcd/controller/api/auth"
	"rcd/controller/api/eventlog"
	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/internal/text/typed"
	"rcd/model"
	"rcd/wire"
)

func (s *server) arrayRoutes() []route {
	return []route{
		{
			pattern: "POST /v1/arrays", role: model.RoleClient, write: change(s.submitArray), submits: true,
			summary: "Atomically submit one job for each combination of values, up to 10000 jobs.",
			request: wire.ArrayRequest{}, status: http.StatusCreated, response: wire.Array{},
			codes: []command.Code{command.ArrayTooLarge, command.BadSelector, command.PriorityOutOfRange, command.UnknownDevice,
				command.NoMatchingDevice, command.RuntimeAboveLimit, command.EnvTooLarge, command.QueueFull, command.TooManySelectors,
				command.NotFound, command.NotJobOwner, command.NoResults, command.SourceGone, command.LimitExceeded, command.HostOfGroup, command.AboveMax,
				command.FeatureRefused, wire.CodeBundleMissing, wire.CodeBundleUnsupported, wire.CodeNotReady, wire.CodeDiskFull},
		}, {
			pattern: "GET /v1/arrays/{id}", role: model.RoleViewer, show: (*view).showArray, changes: arrayInterest, class: quick,
			summary: "Show how many array members are queued, running and finished.",
			query:   waitParams, response: wire.Array{}, codes: []command.Code{wire.CodeNotFound},
		}, {
			pattern: "GET /v1/arrays/{id}/members", role: model.RoleViewer, read: s.arrayMembers, edge: true,
			summary: "List the members of an array with their values and results.",
			query: append([]parameter{
				{"result", "only members with this result: queued, running, succeeded, failed or cancelled", ""},
				{"tasks", "only members with these indexes, such as 1-3,7; in an array from sbatch, with these task IDs", ""},
				{"last_line", "add the last line of each member's output; the page can then end before the limit", false},
				{"logs", "instead of last_line, add each member's logs if they are short; the page can then end before the limit", false},
				{"tail", "with logs: only this many last lines of each member, at most 100000", uint64(0)},
				{"since", "with logs: only the lines written since this time, as for a job's logs", ""},
				{"timestamps", "with logs: add the time at which each part was written", false},
				{"skip_redrawn", "with logs: omit replaced states of progress bars, as for a job's logs", false},
				{"limit", "maximum number of members, 1 to 10000 (the default)", 0},
				{"cursor", "next_cursor of the previous page: the ID of the job with which the page begins", ""},
			}, waitParams...),
			response: wire.ArrayMembers{}, codes: []command.Code{wire.CodeNotFound},
		}, {
			pattern: "POST /v1/arrays/{id}/kill", role: model.RoleClient, write: change(s.killArray),
			summary: "Cancel the queued members of an array and kill the running ones, atomically. Running members stop asynchronously.",
			request: wire.KillRequest{}, optional: true, response: wire.Array{}, codes: ownedCodes(command.NotCancellable, command.FeatureRefused),
		},
	}
}

// submitArray queues the jobs of a job array. If the request is a retry (it has the same request
// ID), it returns the current state of the array that the first try created.
func (s *server) submitArray(ctx context.Context, c *call, in wire.ArrayRequest) (any, error) {
	return s.submitCombinations(ctx, c, in, nil, nil)
}

// submitCombinations submits a job array, which has one job (a member) per combination of parameter
// values. If the slice named only is not nil, it lists the indexes of the combinations to submit,
// in ascending order. resumes lists, for each member, the earlier job whose result files the member
// starts with.
func (s *server) submitCombinations(ctx context.Context, c *call, in wire.ArrayRequest, only []uint32, resumes []uint64) (any, error) {
	body, err := c.arraySpec(in)
	if err != nil {
		return nil, err
	}
	body.Only, body.Resumes, body.Again = only, resumes, c.again
	in.Job, _ = withoutBundle(in.Job)
	in.Job.ClientCwd, in.Job.ClientVenv = "", ""
	if c.compared, err = json.Marshal(in); err != nil {
		return nil, err
	}
	if err := s.checkAnyGPU(ctx, in.Job, c.request()); err != nil {
		return nil, err
	}
	if err := s.confirmBundles(ctx, c, body.Jobs, c.request()); err != nil {
		return nil, err
	}
	if err := s.findEvicted(ctx, c.who, body); err != nil {
		return nil, err
	}
	if !c.startBy.IsZero() {
		if body.Jobs[0].StartWithinMS = time.Until(c.startBy).Milliseconds(); body.Jobs[0].StartWithinMS <= 0 {
			body.Jobs[0].StartWithinMS = model.StartNever
		}
	}
	result, err := s.propose(ctx, c, body)
	if err != nil {
		return nil, err
	}
	answer, err := s.arrayAnswer(ctx, c, result)
	if array, ok := answer.(wire.Array); ok {
		array.SharedHosts = s.sharedHosts(ctx, result.Array.First)
		array.DiskWarning = s.diskWarning(result.Array.First)
		return array, nil
	}
	return nil, err
}

// arraySpec converts a request for a job array to the Raft command that queues its jobs.
func (c *call) arraySpec(in wire.ArrayRequest) (*command.JobEnqueue, error) {
	switch {
	case len(in.Each) == 0:
		return nil, badRequest(`each is empty; name an axis, such as [{"name":"seed","values":["1","2"]}]`)
	case in.AtOnce < 0 || in.MaxFails < 0:
		return nil, badRequest("at_once and max_fails cannot be negative; leave them out for no limit")
	case in.Job.IdempotencyKey != "":
		return nil, badRequest("an array has no idempotency_key; use the header %s", wire.HeaderRequestID)
	case c.queueSessionS > 0:
		return nil, badRequest("an array does not depend on its client; leave out the header %s", wire.HeaderQueueSession)
	}
	spec, err := c.jobSpec(in.Job)
	if err != nil {
		return nil, err
	}
	template := model.Template{Spec: spec, Each: modelAxes(in.Each)}
	if err := template.Validate(); err != nil {
		return nil, invalidArray(err)
	}
	// No array is larger than model.MaxMembers, so capping the limits does not change their effect.
	return &command.JobEnqueue{Jobs: []model.JobSpec{spec}, Each: template.Each,
		AtOnce: uint32(min(in.AtOnce, model.MaxMembers)), MaxFails: uint32(min(in.MaxFails, model.MaxMembers))}, nil
}

func modelAxes(each []wire.Axis) (axes []model.Axis) {
	for _, axis := range each {
		axes = append(axes, model.Axis(axis))
	}
	return axes
}

// invalidArray converts a validation error in a job array's template or parameters to an API error.
func invalidArray(err error) error {
	if errors.Is(err, model.ErrArraySize) {
		return refuse(string(command.ArrayTooLarge), "%v", err)
	}
	return badRequest("%v", err)
}

// arrayAnswer builds the API response after a command has submitted, changed or killed a job array.
// The response is the array's updated summary.
func (s *server) arrayAnswer(ctx context.Context, _ *call, result command.Result) (any, error) {
	if result.Array == nil {
		return nil, refuse(wire.CodeNotFound, "the array for this request ID has been deleted; submit again with a new ID").with(steps.ListJobs)
	}
	if result.Array.Ended() {
		if v, err := s.viewOnce(ctx, ReadOptions{Stale: true}); err == nil {
			return v.wireArray(result.Array), nil
		}
	}
	return wireArray(result.Array), nil
}

// killArray cancels an array's queued members and asks the running ones to stop.
func (s *server) killArray(ctx context.Context, c *call, in wire.KillRequest) (any, error) {
	v, err := s.viewOnce(ctx, ReadOptions{})
	if err != nil {
		return nil, err
	}
	number, ok := model.ParseArrayID(c.target)
	if !ok {
		return nil, v.noArray(c.target)
	}
	// JobKill.Detached tells the state machine that the leader cannot reach the job's host. The
	// flag affects only jobs on hosts that were marked lost after being unreachable (WrittenOff).
	// It is therefore safe to set for the whole array, unless such a host has just reconnected.
	returned := slices.ContainsFunc(v.Active(), func(j *model.Job) bool {
		agent := v.Agent(j.Host)
		return j.Array == number && agent != nil && agent.WrittenOff && s.backend.Attached(j.Host)
	})
	result, err := s.propose(ctx, c, &command.JobKill{
		Job: number, Array: true, By: submitterOf(c.who, in.Submitter), Identity: c.who.Scope, Admin: c.who.Role == model.RoleAdmin,
		Detached: !returned, Reason: in.Reason, Interrupt: in.Interrupt && v.FeatureLevel() >= command.LevelInterrupt,
	})
	if err != nil {
		return nil, err
	}
	return s.arrayAnswer(ctx, c, result)
}

// exactArray returns the array with the given ID. Unlike job IDs, array IDs cannot be abbreviated.
func (v *view) exactArray(id string) (*model.ArraySummary, error) {
	if number, ok := model.ParseArrayID(id); ok {
		if a := v.Array(number); a != nil {
			return a, nil
		}
	}
	return nil, v.noArray(id)
}

// noArray returns the not-found error for an ID that matches no job array. Jobs and arrays are
// numbered from one sequence, so if a job has that number, the message says which array, if any,
// the job belongs to.
func (v *view) noArray(id string) error {
	if gone := v.GoneMessage(id); !gone.IsZero() {
		return refuseWith(wire.CodeNotFound, gone)
	}
	number, ok := model.ParseArrayID(id)
	if !ok {
		number, _ = model.ParseJobID(id)
	}
	switch job := v.Job(number); {
	case job == nil:
		return refuse(wire.CodeNotFound, "no such array %q", id).with(steps.ListJobs)
	case job.InArray():
		return refuse(wire.CodeNotFound, "no such array %q; job %s is a member of %s", id, job.ID(), model.ArrayID(job.Array)).
			with(steps.ListMembers(model.ArrayID(job.Array)))
	default:
		return refuse(wire.CodeNotFound, "no such array %q; job %s is not a member of one", id, job.ID()).with(steps.ShowJob(job.ID()))
	}
}

// arrayForJob returns an API error if id, which should name a single job, is the ID of a job array.
// It returns nil for any other ID.
func (v *view) arrayForJob(id string) error {
	if _, ok := model.ParseArrayID(id); !ok {
		return nil
	}
	a, err := v.exactArray(id)
	if err != nil {
		return err
	}
	return refuse(wire.CodeNotFound, "%s is an array, and this request is for one job; name a member, such as %s, or use /v1/arrays/%[1]s",
		a.ID(), a.First.ID()).with(steps.ListMembers(a.ID()))
}

func (v *view) showArray(r *http.Request, who auth.Identity) (any, error) {
	a, err := v.exactArray(r.PathValue("id"))
	if err != nil {
		return nil, err
	}
	return v.shownArray(who, a), nil
}

// shownArray is wireArray with the warning about members that have not opened their GPUs.
func (v *view) shownArray(who auth.Identity, a *model.ArraySummary) wire.Array {
	out := v.wireArray(a)
	out.UnopenedGPU = v.firstUnopenedGPU(who, a.Number, uint64(a.Size))
	return out
}

// arrayInterest says which events wake a blocking read (long poll) of a job array: those about any
// job in the array.
func arrayInterest(v *view, r *http.Request) (interest, error) {
	a, err := v.exactArray(r.PathValue("id"))
	if err != nil {
		return interest{}, err
	}
	first, end := a.Number, a.Number+uint64(a.Size)
	return interest{settle: listSettle, related: func(r *eventlog.Record) bool { return r.Job >= first && r.Job < end }}, nil
}

// maxMembersBytes limits the total size of the parameter values and status messages in one page of
// an array's jobs. A single value can be hundreds of kilobytes long and be repeated in thousands of
// jobs.
const maxMembersBytes = 8 << 20

// membersQuery selects one page of the jobs in an array.
type membersQuery struct {
	result    wire.ArrayState // list only jobs with this result; "" lists all
	tasks     typed.Spans     // list only jobs with these task IDs; nil lists all
	from      uint64          // the lowest job number
	limit     int
	lastLines bool
	logs      bool
	part      logsPart // of the logs
}

func parseMembers(r *http.Request) (membersQuery, error) {
	q := queryOf(r)
	want := membersQuery{
		result: wire.ArrayState(q.Get("result")), lastLines: q.bool("last_line", false),
		limit: int(q.int("limit", 1, model.MaxMembers, model.MaxMembers)), logs: q.bool("logs", false),
	}
	if want.logs && want.lastLines {
		return want, badRequest("logs cannot be combined with last_line; use only one of them")
	}
	if want.result != "" && !slices.Contains(wire.ArrayStates(), want.result) {
		return want, badRequest("result %q is unknown; use queued, running, succeeded, failed or cancelled", want.result)
	}
	if text := q.Get("tasks"); text != "" {
		var ok bool
		if want.tasks, ok = typed.ParseSpans(text); !ok || len(want.tasks) > wire.MaxTaskSpans {
			return want, badRequest("invalid tasks; use at most %d numbers and ranges, such as 1-3,7", wire.MaxTaskSpans)
		}
	}
	if text := q.Get("cursor"); text != "" {
		var ok bool
		if want.from, ok = model.ParseJobID(text); !ok {
			return want, badRequest("invalid cursor; use next_cursor of the previous page, or omit it to start with the first member")
		}
	}
	var err error
	want.part, err = parseLogsPart(q)
	return want, err
}

// arrayMembers responds with one page of an array's members.
func (s *server) arrayMembers(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
	want, err := parseMembers(r)
	if err != nil {
		return err
	}
	v, err := s.viewWhen(r, who, false, arrayInterest)
	if err != nil {
		return err
	}
	if err := takeSlot(r.Context()); err != nil {
		return err
	}
	a, err := v.exactArray(r.PathValue("id"))
	if err != nil {
		return err
	}
	out := wire.ArrayMembers{Array: v.shownArray(who, a), Members: []wire.ArrayMember{}}
	var rows []*model.Job
	bytes := 0
	for _, job := range v.ArrayMembers(a.Number) {
		if job.Number < want.from {
			continue
		}
		if want.result != "" && memberState(job) != want.result {
			continue
		}
		member := v.wireMember(who, job)
		if want.tasks != nil && !want.tasks.Has(out.Array.TaskOf(&member)) {
			continue
		}
		if len(rows) == want.limit || bytes > maxMembersBytes {
			out.NextCursor = job.ID()
			break
		}
		bytes += len(member.Message) + textBytes(member.Values)
		rows, out.Members = append(rows, job), append(out.Members, member)
	}
	if want.lastLines || want.logs {
		if !s.readers.Acquire(who.Scope) {
			return errOverloaded
		}
		defer s.readers.Release(who.Scope)
		kept := bytes + len(rows)*rowBytes + memberReaders*hostRequestBytes
		var n int
		if want.logs {
			releaseSlot(r.Context(), kept+maxPageLogs)
			n = s.addLogs(r, v, who, want.part, rows, out.Members)
		} else {
			releaseSlot(r.Context(), kept)
			n = s.addLastLines(r, v, who, rows, out.Members)
		}
		if n < len(rows) {
			out.Members, out.NextCursor = out.Members[:n], rows[n].ID()
		}
	}
	return s.send(w, v.reply(w, out))
}

// queueByArray returns the queue with each job array collapsed to one entry. It lists up to limit
// standalone jobs, and up to limit arrays, oldest first, each with its next queued job.
func (v *view) queueByArray(who auth.Identity, limit int) wire.Queue {
	arrays := v.Arrays()
	out := wire.Queue{Total: v.Counts().Queued, Jobs: []wire.JobView{}, MoreArrays: max(len(arrays)-limit, 0)}
	sought := map[uint64]int{} // index in out.Arrays of each array whose next queued job is not yet found
	for i, a := range arrays[:min(len(arrays), limit)] {
		out.Arrays = append(out.Arrays, wire.QueuedArray{Array: wireArray(a)})
		if a.Queued > 0 {
			sought[a.Number] = i
		}
	}
	position := 0
	show := func(j *model.Job) wire.JobView {
		one := wire.JobView{Job: wireJob(who, j), Waiting: v.waitingSeenBy(who, j)}
		if j.InQueue() {
			one.QueuePosition = position
		}
		return one
	}
	for j := range v.ClaimantsFirst(v.AllQueued()) {
		if j.InQueue() {
			position++
		}
		switch i, first := sought[j.Array]; {
		case len(out.Jobs) == limit && len(sought) == 0:
			return out
		case first:
			out.Arrays[i].Next = new(show(j))
			delete(sought, j.Array)
		case !j.InArray() && len(out.Jobs) < limit:
			out.Jobs = append(out.Jobs, show(j))
		}
	}
	return out
}
