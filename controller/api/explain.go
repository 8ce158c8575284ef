package api

import (
	"errors"
	"math"
	"net/http"
	"slices"
	"sync"
	"time"

	"rcd/controller/api/auth"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/text/steps"
	"rcd/internal/version"
	"rcd/model"
	"rcd/model/selector"
	"rcd/wire"
)

// waiting returns why a job waits, or nil if it does not.
func (v *view) waiting(who auth.Identity, job *model.Job) *wire.Waiting {
	if !job.Phase().Queued() {
		return nil
	}
	start := v.forecasts.of(v).StartOf(v.Ranks(job)[0])
	reasons := v.WaitingFor(job.Number, start, v.now.UnixMilli())
	if reasons == nil {
		return nil
	}
	out := &wire.Waiting{Reasons: wireReasons(who, reasons), ExpectedStart: v.wireStart(start)}
	v.setSince(out.Reasons, job)
	return out
}

// waitingSeenBy is like waiting, but names the job's volumes if the caller (who) owns the job.
func (v *view) waitingSeenBy(who auth.Identity, job *model.Job) *wire.Waiting {
	out := v.waiting(who, job)
	if out == nil || !job.OwnedBy(who.Scope, "") {
		return out
	}
	for i, r := range out.Reasons {
		if r.Code != wire.WaitVolume {
			continue
		}
		var idle []string
		for _, d := range r.Devices {
			idle = append(idle, d.DeviceID)
		}
		out.Reasons[i].Message = fsm.VolumeWaitMessage(job.Volumes, idle, true)
	}
	return out
}

// setSince sets wire.WaitReason.Since if no registered device can run a queued job.
func (v *view) setSince(reasons []wire.WaitReason, job *model.Job) {
	i := slices.IndexFunc(reasons, excludesAll)
	if i < 0 || slices.ContainsFunc(reasons, func(r wire.WaitReason) bool { return r.Code == wire.WaitDeviceBusy }) {
		return
	}
	var hosts []string // that can have caused it; none: any
	if job.Pinned != "" {
		host, _ := model.SplitDeviceID(job.Pinned)
		hosts = append(hosts, host)
	}
	for _, d := range reasons[i].Devices {
		host, _ := model.SplitDeviceID(d.DeviceID)
		hosts = append(hosts, host)
	}
	sinceMS := job.QueuedAtMS
	for _, agent := range v.Agents() {
		if hosts == nil || slices.Contains(hosts, agent.Host) {
			sinceMS = max(sinceMS, agent.RegisteredAtMS)
		}
	}
	reasons[i].Since = optionalTime(sinceMS)
}

// excludesAll reports whether a reason ends only when a host registers other devices.
func excludesAll(r wire.WaitReason) bool {
	if r.Code == wire.WaitDeviceOut {
		return !slices.ContainsFunc(r.Devices, func(d wire.WaitDevice) bool { return !d.NotDeclared })
	}
	return r.Code == wire.WaitNoDevice || r.Code == wire.WaitNoneTolerates
}

// forecasts stores the latest forecast. Every waiting client requests one after every entry, and on a
// large cluster it takes many milliseconds.
type forecasts struct {
	mu    sync.Mutex
	value *fsm.Forecast
	made  time.Time
	cost  time.Duration

	advice adviceBudget
}

// forecastShare is the part of one CPU core that forecasts may use.
const forecastShare = 20

// of returns a forecast for a view, or a recent one if that was expensive.
func (f *forecasts) of(v *view) *fsm.Forecast {
	f.mu.Lock()
	defer f.mu.Unlock()
	start := time.Now()
	if f.value == nil || start.Sub(f.made) >= forecastShare*f.cost {
		f.value = v.Forecast(v.now.UnixMilli(), nil)
		f.made = time.Now()
		f.cost = f.made.Sub(start)
	}
	return f.value
}

// expectedStart returns when a queued job is expected to start.
func (v *view) expectedStart(job *model.Job) wire.ExpectedStart {
	return v.wireStart(v.forecasts.of(v).StartOf(v.Ranks(job)[0]))
}

func (v *view) wireStart(s fsm.Start) wire.ExpectedStart {
	out := wire.ExpectedStart{Earliest: optionalTime(v.now.UnixMilli()), Note: s.Note}
	if s.AtMS != 0 {
		out.Latest = latestTime(max(s.AtMS, v.now.UnixMilli()))
	}
	if s.After != 0 {
		out.After = model.JobID(s.After)
	}
	return out
}

func wireReasons(who auth.Identity, reasons []fsm.WaitReason) []wire.WaitReason {
	var out []wire.WaitReason
	for _, r := range reasons {
		one := wire.WaitReason{
			Code: string(r.Code), Message: r.Message + unfetchedAdvice(who, r.Unfetched), MoreDevices: r.More,
			JobsAhead:         r.Ahead,
			MaxRuntimeSeconds: r.RuntimeS, LargestCeilingSeconds: r.LargestS,
			Labels: r.Keys,
		}
		for _, d := range r.Devices {
			one.Devices = append(one.Devices, wireWaitDevice(d))
		}
		out = append(out, one)
	}
	return out
}

func wireWaitDevice(d fsm.WaitDevice) wire.WaitDevice {
	out := wire.WaitDevice{
		DeviceID: d.Device, State: d.State.String(), NotDeclared: d.Absent,
		QuarantineReason: d.Reason.String(), Detail: d.Detail, Suspect: fsm.SuspectCause(d.Suspect), Drain: wireDrain(d.Drain),
		Holder: d.Holder, Reason: d.Note, LatestEnd: latestTime(d.LatestEndMS), PastLimit: d.Past,
	}
	if d.Job != 0 {
		out.JobID = model.JobID(d.Job)
	}
	return out
}

// latestTime is optionalTime for an upper bound: it rounds up.
func latestTime(ms int64) *time.Time {
	if ms == 0 {
		return nil
	}
	return optionalTime(ms + time.Second.Milliseconds() - 1)
}

// longestRuntime limits max_runtime_seconds to ten years, as the lease table does for jobs.
const longestRuntime = 10 * 365 * 24 * 3600

// explain responds where a job with a selector could run, or why a queued job waits.
func (v *view) explain(r *http.Request, who auth.Identity) (any, error) {
	query := queryOf(r)
	text, id := query.Get("selector"), query.Get("job")
	noGPU := query.bool("no_gpu", false)
	vram := query.int("vram_bytes", 0, math.MaxInt64, 0)
	if (text == "" && !noGPU && vram == 0) == (id == "") && query.err == nil {
		return nil, badRequest("use either selector or job, as in /v1/explain?selector=vram>=40G or /v1/explain?job=j-48213")
	}
	runtime := query.int("max_runtime_seconds", 0, longestRuntime, 0)
	count, hosts := query.int("count", 0, wire.MaxAmount, 0), query.int("hosts", 0, wire.MaxAmount, 0)
	memory, cpus := query.int("memory_bytes", 0, math.MaxInt64, 0), query.int("cpus", 0, wire.MaxAmount, 0)
	priority := query.int("priority", model.MinPriority, model.MaxPriority, 0)
	preemptible, advice := query.bool("preemptible", false), adviceOf(query)
	secrets, setup := query.bool("secrets", false), query.bool("setup", false)
	if query.err != nil {
		return nil, query.err
	}
	if id != "" {
		if slices.ContainsFunc([]string{"max_runtime_seconds", "count", "hosts", "memory_bytes", "cpus", "preemptible", "secrets", "setup"}, query.Has) {
			return nil, badRequest("max_runtime_seconds, count, hosts, memory_bytes, cpus, preemptible, secrets and setup are not possible with job; omit them, or use selector")
		}
		return v.explainJob(who, id, advice)
	}
	after, err := v.dependencies(query)
	if err != nil {
		return nil, err
	}
	if noGPU && max(count, hosts) > 1 {
		return nil, badRequest("a job without a GPU runs in one slot of one host; omit count and hosts")
	}
	if noGPU && vram != 0 {
		return nil, badRequest("a job without a GPU has no GPU memory; omit vram_bytes")
	}
	if vram != 0 && v.FeatureLevel() < command.LevelParts {
		return nil, refuse(string(command.FeatureRefused), "a job that states its GPU memory needs %s and the cluster has %d; complete the upgrade",
			version.OfLevel(command.LevelParts), v.FeatureLevel()).with(steps.ShowVersions)
	}
	spec := model.JobSpec{
		Preemptible: preemptible, NoGPU: noGPU, MemoryBytes: memory, CPUs: uint32(cpus), VRAMBytes: vram,
		After:    after,
		Selector: text, MaxRuntimeS: runtime, Count: uint32(count), Hosts: uint32(hosts),
		Submitter: submitterOf(who, query.Get("submitter")), Priority: int8(priority),
	}
	if secrets {
		spec.Secrets = []string{"any"} // the name does not affect where it runs
	}
	if setup {
		if v.FeatureLevel() < command.LevelSetup {
			return nil, refuse(string(command.FeatureRefused), "a job with setup commands needs %s and the cluster has %d; complete the upgrade",
				version.OfLevel(command.LevelSetup), v.FeatureLevel()).with(steps.ShowVersions)
		}
		spec.Setup = "any" // nor does the text
	}
	if err := v.resolveModels(&spec); err != nil {
		return nil, err
	}
	e, err := v.ExplainFor(who.Scope, spec, v.now.UnixMilli())
	if err != nil { // an invalid selector is the only possible error
		return nil, refuse(string(command.BadSelector), "%v", err).with(steps.ListDevices)
	}
	out := v.wireExplain(who, e, &model.Job{JobSpec: spec, Identity: who.Scope})
	out.Selector, out.MaxRuntimeSeconds = text, runtime
	if vram == 0 && !noGPU && max(count, hosts) <= 1 {
		out.Parts = v.partsWithLabels(spec.Selector)
	}
	v.addAdvice(&out, advice, func() []fsm.Advice { return v.AdviseFor(who.Scope, spec, advice.limits, v.now.UnixMilli()) })
	return out, nil
}

// partsWithLabels returns the IDs of the parts whose labels match a selector.
func (v *view) partsWithLabels(text string) (ids []string) {
	parsed, err := selector.Parse(text)
	if err != nil {
		return nil
	}
	parsed = parsed.WithParts()
	for d := range v.DevicesWithPrefix("") {
		if d.IsPart() && !d.Absent && parsed.Match(d.Label) {
			ids = append(ids, d.ID)
		}
	}
	return ids
}

func (v *view) explainJob(who auth.Identity, id string, advice adviceRequest) (any, error) {
	job, err := v.job(id)
	if err != nil {
		return nil, err
	}
	e, err := v.ExplainJob(job.Number, v.forecasts.of(v), v.now.UnixMilli())
	if errors.Is(err, fsm.ErrNotFound) {
		return nil, refuse(wire.CodeNotQueued, "job %s is %s, not queued", job.ID(), job.State).with(steps.ShowJob(job.ID()))
	}
	if err != nil {
		return nil, err
	}
	out := v.wireExplain(who, e, job)
	v.setSince(out.Reasons, job)
	out.JobID, out.Selector, out.DeviceID = job.ID(), model.WithoutProtocol(job.Selector), job.Pinned
	if job.RuntimeRequested {
		out.MaxRuntimeSeconds = job.MaxRuntimeS
	}
	v.addAdvice(&out, advice, func() []fsm.Advice { return v.AdviseJob(job, advice.limits, v.now.UnixMilli()) })
	return out, nil
}

func (v *view) wireExplain(who auth.Identity, e fsm.Explanation, job *model.Job) wire.Explain {
	out := wire.Explain{
		Matching:      append([]string{}, e.Matching...),
		Free:          append([]string{}, e.Free...),
		QueueDepth:    e.QueueDepth,
		VRAMBytes:     job.VRAMBytes,
		Tolerating:    append([]string{}, e.Tolerating...),
		Devices:       []wire.ExplainedDevice{},
		MoreDevices:   e.More,
		Reasons:       wireReasons(who, e.Reasons),
		ExpectedStart: v.wireStart(e.Start),
	}
	out.Availability = make(map[string]wire.Availability, len(e.Matching))
	for _, id := range e.Matching {
		d := v.Device(id)
		if d == nil {
			continue
		}
		summary := v.deviceSummary(d, v.GroupOf(d.Host).AccessOf(job) == model.AccessNone)
		out.Availability[id] = summary.Availability
		if summary.Foreign {
			out.Foreign = append(out.Foreign, id)
		} else if summary.Full && job.Pinned == "" {
			out.Full = append(out.Full, id)
		}
	}
	for _, d := range e.Devices {
		one := wire.ExplainedDevice{WaitDevice: wireWaitDevice(d.WaitDevice), CeilingSeconds: d.CeilingS, Tolerates: d.Tolerates, ShortJobsOnly: d.ShortJobsOnly}
		if row := v.Device(d.Device); row != nil {
			one.UsedOutside, one.ReservedFor = usedOutside(row), v.reservedFor(row)
			if one.Display = row.Display; row.Display { // it may be missing in Matching
				out.Availability[row.ID] = v.deviceSummary(row, false).Availability
			}
			if l := v.Lease(row.Lease); l != nil {
				one.Preemptible = l.Preemptible
			}
			if row.ClaimedBy != 0 {
				one.ClaimedFor = model.JobID(row.ClaimedBy)
			}
		}
		out.Devices = append(out.Devices, one)
	}
	return out
}
