package wire

import (
	"fmt"
	"time"

	"rcd/model"
)

// DrainPlan is the response to GET /v1/hosts/{id}/drain: what the drain of a host does to the jobs
// there. If the host is not being drained, it describes a new drain.
type DrainPlan struct {
	Drain *Drain       `json:"drain,omitempty"` // only while the host is drained
	Jobs  []DrainedJob `json:"jobs"`            // includes holds and the jobs inside them, but no transfers
}

// DrainedJob is a job with the effect of a drain on it.
type DrainedJob struct {
	Job    Job               `json:"job"`
	Effect model.DrainEffect `json:"effect"`
}

// JobDrain is the drain of one of the hosts of a job, with its effect on the job.
type JobDrain struct {
	Host   string            `json:"host"`
	Drain  Drain             `json:"drain"`
	Effect model.DrainEffect `json:"effect"`
	// EndsBy is the deadline plus the job's grace period. It is omitted without a deadline.
	EndsBy *time.Time `json:"ends_by,omitempty"`
}

// LatestEnd returns when the job ends at the latest, because of its time limit or the deadline of a
// drain; zero if neither applies.
func (v *JobView) LatestEnd() time.Time {
	limit := v.Job.LatestEnd()
	if v.Drain == nil || v.Drain.EndsBy == nil {
		return limit
	}
	if limit.IsZero() || v.Drain.EndsBy.Before(limit) {
		return *v.Drain.EndsBy
	}
	return limit
}

// EffectText describes what the drain does to a job, as a phrase whose subject is the job.
func (p *DrainPlan) EffectText(j DrainedJob) string { return effectText(j.Effect, p.Drain, &j.Job) }

// Stops reports whether the drain stops a job.
func (p *DrainPlan) Stops(j DrainedJob) bool { return !j.Effect.Continues(p.Drain.hasDeadline()) }

// EffectText is as for DrainPlan. j is the job that the drain affects.
func (d *JobDrain) EffectText(j *Job) string { return effectText(d.Effect, &d.Drain, j) }

func effectText(e model.DrainEffect, d *Drain, j *Job) string {
	text := e.Text(d.hasDeadline())
	if j.Hosts > 1 && !e.Continues(d.hasDeadline()) {
		text += fmt.Sprintf(" (on all %d of its hosts)", j.Hosts)
	}
	return text
}

// hasDeadline reports whether the drain has a deadline. d may be nil.
func (d *Drain) hasDeadline() bool { return d != nil && d.Deadline != nil }
