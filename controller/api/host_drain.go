package api

import (
	"net/http"

	"rcd/controller/api/auth"
	"rcd/internal/text/steps"
	"rcd/model"
	"rcd/wire"
)

// drainPlan responds with what the drain of a host does, or would do, to each of its jobs.
func (v *view) drainPlan(r *http.Request, who auth.Identity) (any, error) {
	host := r.PathValue("id")
	a := v.Agent(host)
	if a == nil {
		return nil, refuse(wire.CodeNotFound, "no such host %.100q", host).with(steps.ListHosts)
	}
	out := wire.DrainPlan{Drain: v.drainOf(host, a.Drain), Jobs: []wire.DrainedJob{}}
	for _, j := range v.LiveJobsOn(host) {
		if shown := v.shownJob(who, j); !shown.IsTransfer() {
			out.Jobs = append(out.Jobs, wire.DrainedJob{Job: shown, Effect: v.DrainEffect(j)})
		}
	}
	return out, nil
}

// jobDrain returns the drain that affects a job, or nil.
func (v *view) jobDrain(j *model.Job) *wire.JobDrain {
	rank := v.DrainedRank(j)
	if rank == nil {
		return nil
	}
	drain := v.Agent(rank.Host).Drain
	out := &wire.JobDrain{Host: rank.Host, Drain: *wireDrain(drain), Effect: v.DrainEffect(rank)}
	if drain.DeadlineMS != 0 {
		out.EndsBy = optionalTime(max(drain.DeadlineMS+j.StopGrace().Milliseconds(), v.now.UnixMilli()))
	}
	return out
}

// endAtDrain shortens the period of a running job that a drain will stop.
func (v *view) endAtDrain(p *wire.Period, j *model.Job) {
	d := v.jobDrain(j)
	if d == nil || d.EndsBy == nil {
		return
	}
	if p.End == nil || d.EndsBy.Before(*p.End) {
		p.End, p.PreemptedFor = d.EndsBy, ""
	}
}
