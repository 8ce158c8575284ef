package web

import (
	"cmp"
	"context"
	"fmt"
	"html/template"
	"slices"
	"time"

	"rcd/client"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

const (
	queueOnOverview = 12
	arraysShown     = 5 // more would push the timeline far down
	eventsShown     = 12
	alertsShown     = 8
	mineShown       = 5 // in each state
	// soon covers the time that a preempted job has to exit, by default.
	soon = time.Minute
)

// overviewPage answers these questions, in order: Is the cluster healthy? Is a device free? What
// needs attention? Why is my job waiting? Who is using what?
type overviewPage struct {
	Status     *wire.Status
	Today      wire.UsageRow
	Alerts     []alert // the first ones, serious before minor
	MoreAlerts int
	Lanes      template.HTML // "" if no device was used
	Back       string        // how far back the timeline goes, such as "6h"; "" fits it to the activity
	Choices    []string
	Queue      *wire.Queue
	Events     []happening
	Longest    *time.Time // when the longest-waiting ordinary job was queued
	MayHold    bool
	MayRun     bool
	Free       int // devices, without parts of GPUs
	// Start is when a job of this person for one GPU would start, if none is free; nil: not known.
	Start     *time.Time
	StartsNow bool
	Mine      []jobRow

	Services     []wire.Service // the first ones that are not stopped
	MoreServices int
}

// AllAlerts returns the number of alerts, including those that the page omits.
func (p overviewPage) AllAlerts() int { return len(p.Alerts) + p.MoreAlerts }

// happening is a line in the list of recent events.
type happening struct {
	Key  string // identifies the line in each update of a page
	At   time.Time
	Who  string
	Text string
	Job  string
	Noun string // "job" or "hold"
	// Name is that of the job, or the reason of the hold. Result is how the job has ended, or "".
	Name, Result string
	Failed       bool
	// Array is that of the job. Each has only its latest event in the list.
	Array string

	endOfRank bool // Result is only that of rank 0; see joinOutcomes
}

func (v *visit) overview() (any, error) {
	v.title = "Overview"
	p := overviewPage{Choices: []string{"1h", "6h", "12h", "24h"}, Back: v.r.URL.Query().Get("back")}
	var timeline *wire.Timeline
	var today *wire.Usage
	err := inParallel(
		into(v, &p.Status, func(ctx context.Context) (*wire.Status, error) { return v.Status(ctx, "") }),
		into(v, &timeline, func(ctx context.Context) (*wire.Timeline, error) { return v.Timeline(ctx, cmp.Or(p.Back, "12h"), "") }),
		into(v, &p.Queue, func(ctx context.Context) (*wire.Queue, error) { return v.QueueByArray(ctx, queueOnOverview) }),
		into(v, &today, func(ctx context.Context) (*wire.Usage, error) { return v.Usage(ctx, "user", "1d", false) }),
		into(v, &p.Mine, v.myJobs),
		func() error {
			p.Services, p.MoreServices = v.overviewServices(v.ctx)
			return nil
		},
	)
	if err != nil {
		return nil, err
	}
	p.Free = p.Status.WholeDevices().Of(wire.DeviceFree)
	v.expectStart(&p)
	p.Today = today.Total
	next := slices.Clone(p.Queue.Jobs)
	for _, a := range p.Queue.Arrays {
		if a.Next != nil {
			next = append(next, *a.Next)
		}
	}
	for _, j := range next {
		if at := j.Job.QueuedAt; at != nil && !j.Job.Preemptible && (p.Longest == nil || at.Before(*p.Longest)) {
			p.Longest = at
		}
	}
	limitArrays(p.Queue)
	p.MayHold, p.MayRun = v.mayHold(), v.mayRun("rc run")
	alerts := append(v.alerts(p.Status), idleAlerts(timeline)...)
	p.Alerts, p.MoreAlerts = alerts[:min(len(alerts), alertsShown)], max(len(alerts)-alertsShown, 0)
	for _, problem := range p.Status.Problems {
		if problem.Code == wire.ProblemUsedOutside {
			markUsedOutside(timeline, problem.Devices...)
		}
	}
	var alerted []string
	// Omit an outage's cause elsewhere on the page only if all alerts are shown. Otherwise the
	// alert that explains it may be hidden.
	if p.MoreAlerts == 0 {
		alerted = alertedOutages(p.Status)
	}
	p.Events = v.joinOutcomes(recent(p.Status, timeline, alerted...))
	limitFuture(timeline)
	if p.Back != "" || fitToActivity(timeline) {
		p.Lanes = lanes(timeline, v.name, alerted...)
	}
	return p, nil
}

// limitArrays keeps the first arraysShown arrays. Arrays with waiting jobs come first, because the
// queue does not list those jobs individually.
func limitArrays(q *wire.Queue) {
	var waiting, others []wire.QueuedArray
	for _, a := range q.Arrays {
		if a.Next != nil {
			waiting = append(waiting, a)
		} else {
			others = append(others, a)
		}
	}
	shown := min(len(q.Arrays), arraysShown)
	q.MoreArrays += len(q.Arrays) - shown
	q.Arrays = slices.Concat(waiting, others)[:shown]
}

// myJobs returns the running and queued jobs of this person, and then the latest others.
func (v *visit) myJobs(ctx context.Context) (mine []jobRow, _ error) {
	if v.name == "" {
		return nil, nil
	}
	seen := map[string]bool{}
	for _, state := range []string{"running", "queued", ""} {
		rows, _, err := v.listJobs(ctx, client.JobsOptions{Limit: mineShown, Submitter: v.name, State: state})
		if err != nil {
			return nil, err
		}
		for _, row := range rows[:min(len(rows), mineShown)] {
			if id := cmp.Or(row.Job.Array, row.Job.Service, row.Job.ID); !seen[id] && (state != "" || len(mine) < mineShown) {
				mine, seen[id] = append(mine, row), true
			}
		}
	}
	return mine, nil
}

// expectStart sets when a new job would start. The next free device is not enough: the job may preempt, or queue
// behind others.
func (v *visit) expectStart(p *overviewPage) {
	if p.Free > 0 || v.stale {
		return
	}
	if e, err := v.Explain(v.ctx, client.ExplainOptions{Selector: anyGPU, Submitter: v.name}); err == nil {
		p.Start = e.ExpectedStart.Latest
		p.StartsNow = p.Start != nil && p.Start.Sub(v.now()) <= soon
	}
}

// recent lists the latest changes of the cluster and of jobs, newest first. It omits the causes
// of alerted outages.
func recent(s *wire.Status, t *wire.Timeline, alerted ...string) (last []happening) {
	add := func(h happening) {
		if len(last) == eventsShown && !h.At.After(last[eventsShown-1].At) {
			return // there can be thousands
		}
		if i := slices.IndexFunc(last, func(other happening) bool { return h.Array != "" && other.Array == h.Array }); i >= 0 {
			if h.At.Before(last[i].At) {
				return
			}
			last = slices.Delete(last, i, i+1)
		}
		at, _ := slices.BinarySearchFunc(last, h.At, func(other happening, at time.Time) int { return cmp.Or(at.Compare(other.At), -1) })
		last = slices.Insert(last, at, h)
		last = last[:min(len(last), eventsShown)]
	}
	for _, c := range s.Changes {
		text := c.Message
		if c.Code == wire.ChangeQuarantined && slices.Contains(alerted, c.Device) {
			text = cmp.Or(c.Headline, text)
		}
		add(happening{Key: fmt.Sprint(c.At.UnixMilli(), " ", c.Code, " ", c.Device), At: c.At, Text: text})
	}
	type run struct {
		job     string
		attempt int
	}
	seen := map[run]bool{}
	for _, d := range t.Devices {
		for _, p := range d.Periods {
			if p.JobID == "" || p.Kind == wire.PeriodExpected || p.Rank > 0 || seen[run{p.JobID, p.Attempt}] {
				continue
			}
			seen[run{p.JobID, p.Attempt}] = true
			h := happening{At: p.Start, Who: textfmt.Chars(p.Submitter, maxName), Text: "started", Job: p.JobID, Array: p.Array, Name: textfmt.Chars(cmp.Or(p.Reason, p.Name), maxReason)}
			h.Noun, h.Key = nounOf(&p), fmt.Sprint(p.JobID, " ", p.Attempt)
			add(h)
			endPassed := p.End != nil && p.End.Before(t.Now)
			if p.State != "" || endPassed { // an attempt after which the job was requeued has no state
				h.At, h.Text, h.Result, h.Failed = timeOf(p.End), "", cmp.Or(p.Message, p.StateWord(), "ended"), stateClass(p.State) == "bad"
				h.Key += " end"
				h.endOfRank = p.Hosts > 1 && p.State != ""
				add(h)
			}
		}
	}
	return last
}
