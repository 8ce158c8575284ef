package api

import (
	"rcd/controller/api/auth"
	"rcd/controller/api/logtext"
	"rcd/internal/text/oldtext"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// wireArray converts a job array to its API form. It leaves FinishedAt and RepeatedBy unset,
// because they depend on other jobs; view.wireArray sets them.
func wireArray(a *model.ArraySummary) wire.Array {
	out := wire.Array{
		ID: a.ID(), Name: a.First.Name, Submitter: a.First.Submitter, State: arrayState(a), Command: append([]string{}, a.First.Command...),
		Size: a.Size, Queued: a.Queued, Running: a.Running, Succeeded: a.Succeeded, Failed: a.Failed, Cancelled: a.Cancelled, CutShort: a.CutShort,
		AtOnce: a.AtOnce, MaxFails: a.MaxFails, Message: a.Stopped, SubmittedAt: wireTime(a.First.SubmittedAtMS),
	}
	out.AvoidedHosts, out.Repeats = a.AvoidedHosts(), a.First.Repeats.ID()
	if a.Template != nil {
		for _, axis := range a.Template.Each {
			out.Axes = append(out.Axes, axis.Name)
		}
	}
	return out
}

// wireArray converts a job array to its API form, including its finish time and its reruns, which
// must be looked up in the cluster state.
func (v *view) wireArray(a *model.ArraySummary) wire.Array {
	out := wireArray(a)
	out.RepeatedBy = v.repeatedBy(model.Dependency{Job: a.Number, Array: true})
	if a.Ended() {
		last := int64(0)
		for _, job := range v.ArrayMembers(a.Number) {
			last = max(last, job.FinishedAtMS)
		}
		out.FinishedAt = optionalTime(last)
	}
	return out
}

// wireArrays returns the arrays that have not ended, oldest first.
func (v *view) wireArrays() (out []wire.Array) {
	for _, a := range v.Arrays() {
		out = append(out, wireArray(a))
	}
	return out
}

func arrayState(a *model.ArraySummary) wire.ArrayState {
	switch {
	case a.Queued == a.Size:
		return wire.ArrayQueued
	case !a.Ended():
		return wire.ArrayRunning
	case a.AllSucceeded():
		return wire.ArraySucceeded
	case a.Failed > 0:
		return wire.ArrayFailed
	}
	return wire.ArrayCancelled
}

// memberState returns the category, such as queued or failed, under which a job is counted in its
// array's totals.
func memberState(j *model.Job) wire.ArrayState {
	switch count := j.Tally(); {
	case count.Queued > 0:
		return wire.ArrayQueued
	case count.Running > 0:
		return wire.ArrayRunning
	case count.Succeeded > 0:
		return wire.ArraySucceeded
	case count.Failed > 0:
		return wire.ArrayFailed
	}
	return wire.ArrayCancelled
}

// wireMember converts a job to an entry in its array's member list.
func (v *view) wireMember(who auth.Identity, j *model.Job) wire.ArrayMember {
	out := wire.ArrayMember{
		JobID: j.ID(), Index: j.Index(), Result: memberState(j), State: j.State.String(), ExitCode: optionalCode(j.ExitCode),
		DeviceID: j.Device(), StartedAt: optionalTime(j.StartedAtMS), FinishedAt: optionalTime(j.FinishedAtMS),
		Work: v.applyKeep(wireWork(who, []*model.Job{j}), j),
	}
	for _, value := range j.Values() {
		out.Values = append(out.Values, value.Value)
	}
	end := v.now.UnixMilli()
	if j.State.Terminal() {
		out.Code, out.Message, end = j.EndCode().String(), oldtext.Reword(j.EndText()), j.FinishedAtMS
		out.CutShort, out.SetupFailed = j.CutShort, j.SetupFailed
		if j.State != model.JobSucceeded {
			out.Origin = j.Origin.String()
		}
	}
	if j.StartedAtMS != 0 {
		out.DurationMS = max(end-j.StartedAtMS, 0)
	}
	return out
}

// addArray sets the fields of out that apply only to a job in an array. The cluster state stores
// the array's command and environment once, with placeholders such as {seed}, so addArray fills in
// job j's parameter values.
func addArray(out *wire.Job, who auth.Identity, j *model.Job) {
	out.Array, out.ArrayIndex = model.ArrayID(j.Array), new(j.Index())
	if j.Template == nil {
		return
	}
	spec := j.Expanded()
	out.Command, out.Each = spec.Command, map[string]string{}
	addEnv(out, who, j, &spec)
	for _, value := range j.Values() {
		out.Each[value.Key] = value.Value
	}
}

// maxRepeatedBytes limits how much text GET /v1/state repeats when it lists an array's shared
// command and environment (its template) for each queued job. It allows 400 bytes for each of
// 10,000 jobs. The queue's size limits count a template only once, so without this limit a 64 KiB
// environment would produce a 640 MiB response.
const maxRepeatedBytes = 4 << 20

// abridger converts queued jobs to their API form, while bounding the size of the response. Once
// the jobs of arrays have added up to maxRepeatedBytes, it omits or shortens the large fields of
// any further array jobs.
type abridger struct {
	who   auth.Identity
	bytes int
}

func (a *abridger) wireJob(j *model.Job) wire.Job {
	if j.Template == nil {
		return wireJob(a.who, j)
	}
	if a.bytes <= maxRepeatedBytes {
		out := wireJob(a.who, j)
		a.bytes += len(out.Cwd) + len(j.Entrypoint) + len(out.Setup) + j.Mirror.Bytes() + j.Volumes.Bytes() + textBytes(out.Command, out.EnvNames, out.Secrets, out.Mounts, out.Notify) + mapBytes(out.Env) + mapBytes(out.Each) +
			dependencyBytes*len(j.After)
		return out
	}
	row := *j
	row.Template, row.Env, row.Cwd, row.Mounts, row.Notify, row.After = nil, nil, "", nil, nil, nil
	row.Secrets, row.Setup = nil, ""
	row.Entrypoint = textfmt.Ellipsis(j.Entrypoint, logtext.MaxShownText)
	if len(j.Command) > 0 {
		row.Command = []string{textfmt.Ellipsis(j.Command[0], logtext.MaxShownText), "…"}
	}
	out := wireJob(a.who, &row)
	out.ArrayIndex, out.Abridged = new(j.Index()), true
	return out
}

// Sizes for estimating the length of a job's JSON: one job ID in its list of dependencies, and the
// overhead of a string (two quotes and a separator).
const (
	dependencyBytes = 12
	stringBytes     = 3
)

func textBytes(lists ...[]string) (n int) {
	for _, list := range lists {
		for _, text := range list {
			n += stringBytes + len(text)
		}
	}
	return n
}

func mapBytes(values map[string]string) (n int) {
	for name, value := range values {
		n += 2*stringBytes + len(name) + len(value)
	}
	return n
}
