package fsm

import (
	"cmp"
	"slices"
	"sort"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/scheduler"
)

// This file suggests options that would start a job sooner, by running forecasts for variants of
// the job. It only reads a view and never affects how Raft entries are applied.

// MaxAdvice is the maximum number of suggestions for one job.
const MaxAdvice = 2

const (
	// minAdvisedWaitMS is the shortest wait for which there is advice.
	minAdvisedWaitMS = minuteMS
	// minGainMS is how much earlier a variant must start, unless it starts at once. It must also
	// halve the wait.
	minGainMS = 10 * minuteMS
	// unknownWaitMS is how soon a variant must start if the original job's wait is unknown.
	unknownWaitMS = 60 * minuteMS
	// reactionMS is how long a suggested time limit should remain short enough to backfill, so that
	// the user has time to act.
	reactionMS = minuteMS
)

// Advice suggests changing one option so that a job starts much sooner. Exactly one of the first
// five fields is set.
type Advice struct {
	MaxRuntimeS  int64
	Count, Hosts uint32
	VRAMBytes    int64
	Preemptible  bool
	// WaitMS is the longest expected wait, as in a Forecast. 0 means an immediate start.
	WaitMS int64
	// InPlace is set if a command.JobChange can apply the advice. Otherwise, a queued job must be
	// canceled and resubmitted.
	InPlace bool
	// Again is set with VRAMBytes if the canceled job can be resubmitted without its client.
	Again bool
}

// AdviceLimits rules out suggestions that the caller knows to be unsuitable for the job.
type AdviceLimits struct {
	MinRuntimeS      int64 // no shorter time limit is advised
	NeverPreemptible bool
}

// Advise is like AdviseFor, for a submitter who belongs to no group.
func (v *View) Advise(spec model.JobSpec, limits AdviceLimits, nowMS int64) []Advice {
	return v.AdviseFor("", spec, limits, nowMS)
}

// AdviseFor returns advice for a hypothetical job submitted at cluster time nowMS, earliest start
// first. identity is the scope of the submitter's token. The selector must be valid. It runs up to
// a few dozen forecasts, each limited by MaxForecast.
func (v *View) AdviseFor(identity string, spec model.JobSpec, limits AdviceLimits, nowMS int64) []Advice {
	if v.afterGate(spec.After) != 0 {
		return nil
	}
	return v.advise(v.hypothetical(identity, spec, nowMS), limits, nowMS)
}

// AdviseJob is like Advise, for an existing job. It returns nil unless the job is competing for
// devices.
func (v *View) AdviseJob(j *model.Job, limits AdviceLimits, nowMS int64) []Advice {
	if j = v.Ranks(j)[0]; !j.InQueue() {
		return nil
	}
	// The time limit must exceed the grace period, or the job would be signaled as it starts.
	if grace, err := model.ParseGraceSignal(j.Env[model.GraceSignalEnv]); err == nil {
		limits.MinRuntimeS = max(limits.MinRuntimeS, grace.Before.Milliseconds()/secondMS+1)
	}
	preemptible := j.JobSpec
	preemptible.Preemptible = true
	limits.NeverPreemptible = limits.NeverPreemptible || preemptible.ValidateOptions() != nil
	return v.advise(j, limits, nowMS)
}

// adviser tries variants of a job.
type adviser struct {
	v     *View
	job   *model.Job
	nowMS int64
	// others contains the first MaxForecast queued jobs and those from View.decisive, excluding
	// job. By invariant 6 no other job can start now, so these suffice to decide whether a variant
	// starts immediately.
	others []*model.Job
	// limited is set if the queue exceeds MaxForecast jobs. beyond is set if job lies past that
	// cutoff, and lastBeyond if it would after resubmission.
	limited, beyond, lastBeyond bool
	withinMS                    int64 // the longest wait that is worth advice
}

func (v *View) advise(j *model.Job, limits AdviceLimits, nowMS int64) (all []Advice) {
	a := v.newAdviser(j, nowMS)
	// Forecast the unchanged job to decide how soon a variant must start.
	switch waitMS, known := a.wait(Advice{InPlace: true}, nowMS, maxRuntimeS*secondMS); {
	case !known:
		a.withinMS = unknownWaitMS
	case waitMS < minAdvisedWaitMS:
		return nil
	default:
		a.withinMS = max(min(waitMS/2, waitMS-minGainMS), 0)
	}
	kinds := [][]Advice{a.shorter(limits.MinRuntimeS)}
	if a.canSubmitAgain() {
		count, hosts := a.smaller()
		kinds = append(kinds, a.sharing(), count, hosts, a.preemptible(limits))
	}
	for _, variants := range kinds {
		// Nothing can improve on a full list of immediate starts.
		if len(all) == MaxAdvice && all[MaxAdvice-1].WaitMS == 0 {
			break
		}
		if found, ok := a.firstBetter(variants); ok {
			found.InPlace = found.InPlace && j.Number != forecastJob
			all = append(all, found)
			slices.SortStableFunc(all, func(x, y Advice) int { return cmp.Compare(x.WaitMS, y.WaitMS) })
			all = all[:min(len(all), MaxAdvice)]
		}
	}
	return all
}

func (v *View) newAdviser(j *model.Job, nowMS int64) *adviser {
	a := &adviser{v: v, job: j, nowMS: nowMS}
	var last *model.Job
	for other := range v.Queued() {
		if a.limited = len(a.others) == MaxForecast; a.limited {
			break
		}
		a.others, last = append(a.others, other), other
	}
	has := func(number uint64) bool {
		return slices.ContainsFunc(a.others, func(other *model.Job) bool { return other.Number == number })
	}
	if a.limited {
		a.lastBeyond = !v.amongFirst(a.variant(Advice{}, nowMS), last)
		a.beyond = !has(j.Number) && (j.Number != forecastJob || a.lastBeyond)
		for _, number := range v.decisive(j) {
			if !has(number) {
				a.others = append(a.others, v.jobs.get(number))
			}
		}
	}
	a.others = slices.DeleteFunc(a.others, func(other *model.Job) bool { return other.Number == j.Number })
	return a
}

// canSubmitAgain reports whether it is safe to suggest canceling and resubmitting the job.
func (a *adviser) canSubmitAgain() bool {
	// Canceling could release the job's reserved devices to a job that the forecast omits.
	unsure := a.limited && slices.Contains(a.v.decisive(a.job), a.job.Number)
	// Resubmitting would lose the job's dependents, and its earlier attempts' logs and directory.
	needed := a.job.Phase().RanBefore || a.v.dependents.any(model.Dependency{Job: a.job.Number})
	return !unsure && !needed && !a.job.InArray() && a.job.FilesHost == "" && a.job.Serves == nil
}

// shorter returns variants with shorter time limits of at least leastS seconds, longest first. It
// tries only band edges, because the scheduler treats all limits within a band alike.
func (a *adviser) shorter(leastS int64) (variants []Advice) {
	if a.job.Number != forecastJob && a.v.meta.Feature < command.LevelRequeue {
		return nil // queued jobs cannot be modified at this feature level
	}
	var limits []int64
	for s := scheduler.LongestLimit(maxRuntimeS * secondMS); s > 0; s = scheduler.LongestLimit(scheduler.OccupationMS(s) - 1) {
		limits = append(limits, s)
	}
	for _, d := range a.v.devices.scan {
		if d.MaxRuntimeS != 0 && d.MaxRuntimeS != limits[len(limits)-1] {
			limits = append(limits, d.MaxRuntimeS)
		}
	}
	slices.Sort(limits)
	for _, s := range slices.Backward(slices.Compact(limits)) {
		if s >= leastS && (a.job.MaxRuntimeS == 0 || s < a.job.MaxRuntimeS) {
			variants = append(variants, Advice{MaxRuntimeS: s, InPlace: true})
		}
	}
	return variants
}

// smaller returns the variants with fewer devices on each host, and those with fewer hosts, the
// largest first.
func (a *adviser) smaller() (count, hosts []Advice) {
	if a.job.Pinned != "" {
		return nil, nil
	}
	for n := min(int64(a.job.PerHost())-1, a.v.settings.MaxDevicesInHost); n > 0; n-- {
		count = append(count, Advice{Count: uint32(n)})
	}
	for n := min(int(a.job.Hosts)-1, a.v.agents.len()); n > 0; n-- {
		hosts = append(hosts, Advice{Hosts: uint32(n)})
	}
	return count, hosts
}

// sharing returns a variant for each size of GPU part, the largest first. A job that has stated its
// GPU memory gets none, because it would be killed on a smaller part.
func (a *adviser) sharing() (variants []Advice) {
	j := a.job
	if j.VRAMBytes != 0 || j.Pinned != "" || j.NoGPU || j.PerHost() > 1 || j.Hosts > 1 {
		return nil
	}
	var sizes []int64
	for _, d := range a.v.devices.scan {
		if d.IsPart() && vramOf(d) > 0 {
			sizes = append(sizes, vramOf(d))
		}
	}
	slices.Sort(sizes)
	needsClient := j.Files || j.Stdio != model.StdioLogs || j.OwnProgram()
	again := j.Number != forecastJob && j.Kind == model.KindJob && !needsClient
	for _, size := range slices.Backward(slices.Compact(sizes)) {
		variants = append(variants, Advice{VRAMBytes: size, Again: again})
	}
	return variants
}

// preemptible returns the job's preemptible variant, if the cluster would accept it.
func (a *adviser) preemptible(limits AdviceLimits) []Advice {
	if a.job.Preemptible || limits.NeverPreemptible || a.v.meta.Feature < command.LevelRequeue {
		return nil
	}
	advice := Advice{Preemptible: true}
	// Only named devices need this check, because selectors already exclude older agents.
	if ids := a.job.PinnedDevices(); ids != nil {
		if d := a.v.devices.get(ids[0]); d == nil || !scheduler.Supports(d, &a.variant(advice, a.nowMS).JobSpec) {
			return nil
		}
	}
	return []Advice{advice}
}

// firstBetter returns the first variant that starts soon enough. Its binary search assumes that
// each variant starts no later than the previous one. If that is false, it may miss a suggestion,
// but never returns an incorrect one.
func (a *adviser) firstBetter(variants []Advice) (Advice, bool) {
	better := func(i int) (ok bool) {
		variants[i].WaitMS, ok = a.wait(variants[i], a.nowMS, a.withinMS)
		return ok
	}
	last := len(variants) - 1
	if last < 0 || !better(last) {
		return Advice{}, false
	}
	i := sort.Search(last, better)
	// Prefer the next shorter time limit if this one would stop fitting before the user can act.
	if found := variants[i]; found.MaxRuntimeS != 0 && found.WaitMS == 0 && i < last {
		if _, stays := a.wait(found, a.nowMS+reactionMS, 0); !stays && better(i+1) && variants[i+1].WaitMS == 0 {
			i++
		}
	}
	return variants[i], true
}

// variant returns the row of the job after following advice at nowMS.
func (a *adviser) variant(advice Advice, nowMS int64) *model.Job {
	j := *a.job
	if advice.MaxRuntimeS != 0 {
		j.MaxRuntimeS, j.RuntimeRequested = advice.MaxRuntimeS, true
	}
	if advice.InPlace {
		return &j
	}
	j.Number, j.QueueAtMS = forecastJob, a.v.queueKey(a.v.uptimeAt(nowMS), j.Priority)
	j.Count, j.Hosts = cmp.Or(advice.Count, j.Count), cmp.Or(advice.Hosts, j.Hosts)
	j.Preemptible = j.Preemptible || advice.Preemptible
	j.VRAMBytes = cmp.Or(advice.VRAMBytes, j.VRAMBytes)
	j.SelectHosts()
	j.Large = a.v.isLarge(&j, a.v.uptimeAt(nowMS), a.job.Number)
	return &j
}

// wait returns how long the job waits after following advice at nowMS. ok is false if that is
// unknown, or more than withinMS.
func (a *adviser) wait(advice Advice, nowMS, withinMS int64) (waitMS int64, ok bool) {
	t, j := a.v.newForecaster(nowMS), a.variant(advice, nowMS)
	for _, other := range a.others {
		t.add(other)
	}
	beyond := a.beyond
	if !advice.InPlace {
		beyond = a.lastBeyond || (a.limited && j.Preemptible)
		t.pass() // other jobs get what was reserved for the cancelled one
	}
	// Past the cutoff, only an immediate start can be predicted. Assume the lowest priority, which
	// the job could inherit from an earlier job of its user that the forecast omits.
	if beyond {
		withinMS, j.Priority, j.Large = 0, model.MinPriority, false
	}
	if party := scheduler.PartyOf(j); j.Number == forecastJob && a.isNew(party) {
		t.sched.SetSince(party, t.uptimeMS)
	}
	t.add(j)
	for untilMS := t.uptimeMS + withinMS; ; {
		t.pass()
		if start := t.starts[j.Number]; start.AtMS != 0 {
			return start.AtMS - nowMS, start.AtMS-nowMS <= withinMS
		}
		if !t.advance() || t.uptimeMS > untilMS {
			return 0, false
		}
	}
}

// isNew reports whether the party's waiting time would restart if a.job were canceled and the party
// submitted a new job.
func (a *adviser) isNew(party string) bool {
	standing, known := a.v.Standing(party)
	onlyJob := a.job.Number != forecastJob && party == scheduler.PartyOf(a.job) && a.v.queuedOf(party) == 1
	if a.v.beginsToWait(party, 0) {
		return true
	}
	if onlyJob && a.v.beginsToWait(party, 1) {
		return true
	}
	becomesIdle := onlyJob && standing.Devices == 0
	return !known || becomesIdle
}
