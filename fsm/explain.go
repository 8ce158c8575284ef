package fsm

import (
	"rcd/model"
	"rcd/scheduler"
)

// maxExplained is the maximum number of devices in an explanation.
const maxExplained = 256

// Explanation describes when and where a job could run. The caller owns the slices.
type Explanation struct {
	Matching   []string // devices that match now, sorted
	Free       []string // free devices among Matching
	Tolerating []string // devices among Matching that allow the runtime
	// Devices are the first 256 matching devices, in the order in which they become free; those
	// that the job cannot use, such as display cards, are last. More is the number of the others.
	Devices []ExplainedDevice
	More    int
	// QueueDepth is the number of queued jobs that could run on a matching device.
	QueueDepth int
	// Reasons is empty if the job would start at once.
	Reasons []WaitReason
	Start   Start
}

// ExplainedDevice is a device from the view of a job.
type ExplainedDevice struct {
	WaitDevice
	CeilingS  int64 // 0: none
	Tolerates bool  // allows the runtime
	// ShortJobsOnly is set if the job skips the device because the job states no time limit.
	ShortJobsOnly bool
}

// hypothetical returns the row of a job that would be submitted at nowMS.
func (v *View) hypothetical(identity string, spec model.JobSpec, nowMS int64) *model.Job {
	spec.SelectHosts()
	j := &model.Job{Number: forecastJob, JobSpec: spec, Identity: identity, State: model.JobQueued, RuntimeRequested: spec.MaxRuntimeS > 0}
	j.QueueAtMS = v.queueKey(v.uptimeAt(nowMS), spec.Priority)
	j.Large = v.isLarge(j, v.uptimeAt(nowMS), 0)
	var n need
	if v.addServed(&n, j, v.fromInputs(j)); n.fetch != "" {
		j.Work = &model.Work{FetchFrom: n.fetch}
	}
	return j
}

// Explain is ExplainFor a submitter who is in no group.
func (v *View) Explain(spec model.JobSpec, nowMS int64) (Explanation, error) {
	return v.ExplainFor("", spec, nowMS)
}

// ExplainFor describes a hypothetical job, submitted at nowMS with a token of this scope. The error is a
// *selector.Error.
func (v *View) ExplainFor(identity string, spec model.JobSpec, nowMS int64) (Explanation, error) {
	j := v.hypothetical(identity, spec, nowMS)
	if j.Pinned == "" {
		if _, err := v.parseNewSelector(j.Selector); err != nil {
			return Explanation{}, err
		}
	}
	j.After = withSources(spec.After, spec.From)
	if j.Gates = v.afterGate(j.After); j.Gates != 0 {
		e := v.explain(j, &Forecast{}, nowMS)
		if verdict, _ := v.verdictOfAll(j.After); verdict == VerdictUnmet {
			e.Start.Note = "it would never start"
		}
		return e, nil
	}
	return v.explain(j, v.Forecast(nowMS, j), nowMS), nil
}

// ExplainJob is Explain for a queued job. It returns ErrNotFound if the job is not queued.
func (v *View) ExplainJob(number uint64, f *Forecast, nowMS int64) (Explanation, error) {
	j := v.jobs.get(number)
	if j == nil || !j.Phase().Queued() {
		return Explanation{}, ErrNotFound
	}
	return v.explain(j, f, nowMS), nil
}

func (v *View) explain(j *model.Job, f *Forecast, nowMS int64) Explanation {
	s, _ := v.survey(j, nowMS) // the selector is valid
	s.start = f.StartOf(j)
	e := Explanation{Start: s.start}
	if j.Number == forecastJob && len(f.victims) > 0 {
		e.Reasons = []WaitReason{wouldPreempt(f.victims)}
	} else if j.Number != forecastJob || e.Start.AtMS == 0 || e.Start.AtMS > nowMS {
		e.Reasons = v.reasons(&s, nowMS)
	}
	described := s.usable()
	if s.matching == 0 && len(s.displays) > 0 {
		e.Start.Note = "the selector matches only display cards"
	}
	var matching []*model.Device
	for id, d := range v.devices.scan {
		if !s.matches(d) {
			continue
		}
		matching = append(matching, d)
		e.Matching = append(e.Matching, id)
		if d.Free() && !s.skips(d) && v.accessOf(j, d.Host) != model.AccessNone && (j.Pinned != "" || !v.IsFull(d)) {
			e.Free = append(e.Free, id)
		}
		if scheduler.Tolerates(d.MaxRuntimeS, scheduler.Runtime(j)) {
			e.Tolerating = append(e.Tolerating, id)
		} else {
			described = append(described, candidate{device: d, freeMS: v.freeMS(d, nowMS)})
		}
	}
	for _, d := range s.short {
		described = append(described, candidate{device: d, freeMS: v.freeMS(d, nowMS)})
	}
	for _, d := range s.displays {
		described = append(described, candidate{device: d})
	}
	e.QueueDepth = v.depthOn(matching, lastOrder)
	n := min(len(described), maxExplained)
	e.More = len(described) - n
	for _, d := range described[:n] {
		e.Devices = append(e.Devices, ExplainedDevice{
			WaitDevice: v.waitDevice(d, nowMS), CeilingS: d.device.MaxRuntimeS,
			Tolerates: scheduler.Tolerates(d.device.MaxRuntimeS, scheduler.Runtime(j)), ShortJobsOnly: s.skips(d.device),
		})
	}
	return e
}

// depthOn counts the queued jobs before a place in the queue that could run on one of the devices
// now.
func (v *View) depthOn(devices []*model.Device, before scheduler.Order) int {
	depth, of := 0, scheduler.DevicesOf(devices)
	for _, d := range devices {
		depth += v.pinned.rank(namedKey{d.ID, before}) - v.pinned.rank(namedKey{d.ID, firstOrder})
	}
	for text := range v.selectors() {
		if parsed, err := v.parseSelector(text); err == nil && of.AnyMatch(parsed) {
			depth += v.bySelector.rank(namedKey{text, before}) - v.bySelector.rank(namedKey{text, firstOrder})
		}
	}
	return depth
}
