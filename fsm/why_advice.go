package fsm

import (
	"cmp"
	"slices"
	"sort"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/scheduler"
)

// Advice comes from forecasts for variants of one job. It only reads a view, and no entry depends on it.

// MaxAdvice is the maximum number of variants that are advised for one job.
const MaxAdvice = 2

const (
	// minAdvisedWaitMS is the shortest wait for which there is advice.
	minAdvisedWaitMS = minuteMS
	// minGainMS is how much earlier a variant must start, unless it starts at once. It must also halve the wait.
	minGainMS = 10 * minuteMS
	// unknownWaitMS is the time within which a variant must start if the wait of the job is not known.
	unknownWaitMS = 60 * minuteMS
	// reactionMS is for how long a time limit should still fit before a reservation, so that a person can use it.
	reactionMS = minuteMS
)

// Advice is one other option with which a job would start much sooner. Exactly one of the first four fields
// is set.
type Advice struct {
	MaxRuntimeS  int64
	Count, Hosts uint32
	Preemptible  bool
	// WaitMS is the time until the latest start, as in a Forecast; 0: the job starts at once.
	WaitMS int64
	// InPlace: the advice is for a command.JobChange. Otherwise a queued job is cancelled first, and then
	// submitted again.
	InPlace bool
}

// AdviceLimits are what the caller knows about a job besides its specification.
type AdviceLimits struct {
	MinRuntimeS      int64 // no shorter time limit is advised
	NeverPreemptible bool
}

// Advise is AdviseFor a submitter who is in no group.
func (v *View) Advise(spec model.JobSpec, limits AdviceLimits, nowMS int64) []Advice {
	return v.AdviseFor("", spec, limits, nowMS)
}

// AdviseFor returns advice for a job that would be submitted at nowMS in cluster time with a token of this scope,
// the earliest start first. The selector must be valid. It runs some tens of forecasts at most, each with
// MaxForecast jobs at most.
func (v *View) AdviseFor(identity string, spec model.JobSpec, limits AdviceLimits, nowMS int64) []Advice {
	if v.afterGate(spec.After) != 0 {
		return nil
	}
	return v.advise(v.hypothetical(identity, spec, nowMS), limits, nowMS)
}

// AdviseJob is Advise for a job of the lease table. There is none unless it competes for devices.
func (v *View) AdviseJob(j *model.Job, limits AdviceLimits, nowMS int64) []Advice {
	if j = v.Ranks(j)[0]; !j.InQueue() {
		return nil
	}
	if grace, err := model.ParseGraceSignal(j.Env[model.GraceSignalEnv]); err == nil { // it must not come at the start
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
	// others are the first jobs of the queue and the decisive ones, without job. No other job can
	// start now (law 6), so they decide exactly whether a variant starts at once.
	others []*model.Job
	// limited: the queue is longer. beyond: job is not among its first ones, and lastBeyond: a new job with its
	// options would not be.
	limited, beyond, lastBeyond bool
	withinMS                    int64 // the longest wait that is worth advice
}

func (v *View) advise(j *model.Job, limits AdviceLimits, nowMS int64) (all []Advice) {
	a := v.newAdviser(j, nowMS)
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
		kinds = append(kinds, count, hosts, a.preemptible(limits))
	}
	for _, variants := range kinds {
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

// canSubmitAgain reports whether there can be advice for a new job in place of this one.
func (a *adviser) canSubmitAgain() bool {
	// The devices that are reserved for the job could go to one that the forecast does not have.
	unsure := a.limited && slices.Contains(a.v.decisive(a.job), a.job.Number)
	// A new job would not have its children, nor the output and the directory of its earlier attempts.
	needed := a.job.Phase().RanBefore || a.v.dependents.any(model.Dependency{Job: a.job.Number})
	return !unsure && !needed && !a.job.InArray() && a.job.FilesHost == "" && a.job.Serves == nil
}

// shorter returns the shorter time limits that the scheduler tells apart, the longest first.
func (a *adviser) shorter(leastS int64) (variants []Advice) {
	if a.job.Number != forecastJob && a.v.meta.Feature < command.LevelRequeue {
		return nil // it cannot be changed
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

// smaller returns the variants with fewer devices on each host, and those with fewer hosts, the largest first.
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

// preemptible returns that variant, if the cluster would accept it.
func (a *adviser) preemptible(limits AdviceLimits) []Advice {
	if a.job.Preemptible || limits.NeverPreemptible || a.v.meta.Feature < command.LevelRequeue {
		return nil
	}
	advice := Advice{Preemptible: true}
	if ids := a.job.PinnedDevices(); ids != nil { // a selector excludes older hosts by itself
		if d := a.v.devices.get(ids[0]); d == nil || !scheduler.Supports(d, &a.variant(advice, a.nowMS).JobSpec) {
			return nil
		}
	}
	return []Advice{advice}
}

// firstBetter returns the first variant that starts soon enough. The search assumes that no variant starts
// later than one before it. Where that is wrong, it misses advice, but its result is true.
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
	j.SelectHosts()
	j.Large = a.v.isLarge(&j, a.v.uptimeAt(nowMS), a.job.Number)
	return &j
}

// wait returns how long the job waits after following advice at nowMS. ok is false if that is unknown, or more
// than withinMS.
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
	if beyond { // an earlier job of its owner, which the forecast does not have, may have the lowest priority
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

// isNew reports whether a party waits from now on if it submits a job after this one is cancelled.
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
