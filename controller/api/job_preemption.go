package api

import (
	"time"

	"rcd/controller/api/auth"
	"rcd/controller/api/logtext"
	"rcd/internal/text/oldtext"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// shownJob converts a job to its API form. Unlike wireJob, it also sets the fields that depend on
// other jobs or hosts.
func (v *view) shownJob(who auth.Identity, j *model.Job) wire.Job {
	out := wireJob(who, j)
	out.Preemption, out.Work = v.preemption(j), v.applyKeep(out.Work, j)
	out.NoContact = v.onUnreachableHost(j)
	out.UnopenedGPU = v.unopenedGPU(who, j)
	return out
}

func (v *view) shownJobs(who auth.Identity, rows []*model.Job) []wire.Job {
	out := make([]wire.Job, len(rows))
	for i, j := range rows {
		out[i] = v.shownJob(who, j)
	}
	return out
}

// preemption describes a pending preemption of job j: the queued job that will get j's GPUs, and
// when j will be signaled to stop. It returns nil if j is not being preempted.
func (v *view) preemption(j *model.Job) *wire.Preemption {
	if !j.Preemptible || !j.State.Active() {
		return nil
	}
	out, claimant := &wire.Preemption{}, v.PreemptedFor(j)
	switch {
	case j.KillRequested && j.KillCause != model.KillPreempted, !j.KillRequested && claimant == nil:
		return nil
	case !j.KillRequested:
		out.SignalAt = v.signalTime(claimant)
	}
	if claimant != nil {
		out.For = claimant.ID()
	}
	return out
}

// preemptionText returns a clause such as "; it is preemptible" to append to the description of a
// job that has been assigned devices. It returns "" if the job cannot be preempted.
func (v *view) preemptionText(j *model.Job) string {
	switch p := v.preemption(j); {
	case v.lentText(j) != "":
		return "; " + v.lentText(j)
	case !j.Preemptible:
		return ""
	case p == nil:
		return "; it is preemptible"
	case p.SignalAt != nil:
		return "; it will be preempted for " + p.For + " in " + v.timeUntil(*p.SignalAt)
	case p.For != "":
		return "; it is being preempted for " + p.For
	}
	return "; it is being preempted"
}

// lentText explains that a service is borrowing devices reserved for another job, and will be
// stopped when that job needs them. It returns "" if j is not such a service.
func (v *view) lentText(j *model.Job) string {
	other := v.LentBy(j)
	if other == nil || j.KillRequested {
		return ""
	}
	return "its devices are reserved for " + other.ID() + ", so it is preemptible: it sleeps when they are needed, even with requests"
}

// endAtPreemption shortens the bar p that represents job j on the GPU timeline, if the scheduler
// predicts that j will be stopped to free its GPUs for another job. The bar then ends at that time.
// j can be running or queued.
func (v *view) endAtPreemption(p *wire.Period, j *model.Job) {
	if !j.Preemptible && j.Serves == nil {
		return
	}
	if stop := v.forecasts.of(v).StopOf(v.Ranks(j)[0]); stop.For != 0 && stop.AtMS >= p.Start.UnixMilli() {
		p.End, p.PreemptedFor = optionalTime(max(stop.AtMS, v.now.UnixMilli())), model.JobID(stop.For)
	}
}

// addAttempts adds the earlier runs (attempts) of requeued jobs to the GPU timeline. It calls add
// with the devices and time span of each such run that ended at or after the time from.
func (v *view) addAttempts(from time.Time, add func(devices []string, p wire.Period)) {
	for j := range v.ReturnedSince(from.UnixMilli()) {
		for _, a := range j.Earlier {
			if a.StartedAtMS == 0 || a.FinishedAtMS < from.UnixMilli() {
				continue
			}
			p := periodOf(j, a.StartedAtMS)
			p.End, p.Attempt, p.IdleSince = optionalTime(a.FinishedAtMS), int(a.Number), nil
			p.State, p.Code, p.Message = "", a.End.String(), logtext.OneLine(oldtext.Reword(a.EndText()), logtext.MaxShownText)
			add(a.Devices, p)
		}
	}
}

// claimText returns the text to append to the description of a queued job that is preempting
// running jobs. The text says when those jobs will be signaled, and when j will start. It is "" if
// j preempts nothing.
func (v *view) claimText(j *model.Job) (text string) {
	if j.Preempts == nil {
		return ""
	}
	if v.PreemptionAtMS(j) != 0 {
		text = "; the stop signal will be sent in " + v.timeUntil(*v.signalTime(j))
	}
	if start := v.expectedStart(j); start.Latest != nil {
		text += v.startsWithin(*start.Latest)
	}
	return text
}

// signalTime returns when running jobs will be signaled to stop, so that the queued job claimant
// can have their GPUs.
func (v *view) signalTime(claimant *model.Job) *time.Time {
	return latestTime(max(v.NowMS()+v.PreemptionAtMS(claimant)-v.UptimeMS(), v.now.UnixMilli()))
}

// startsWithin returns a clause that gives a queued job's latest expected start.
func (v *view) startsWithin(latest time.Time) string {
	return "; it starts within " + textfmt.About(-v.seconds(latest))
}

func (v *view) timeUntil(t time.Time) string { return model.Seconds(max(-v.seconds(t), 1)) }
