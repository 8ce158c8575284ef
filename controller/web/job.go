package web

import (
	"context"
	"html/template"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"rcd/client"
	"rcd/internal/text/suggest"
	"rcd/model"
	"rcd/wire"
)

// jobPage shows one job.
type jobPage struct {
	*wire.JobView
	whatHappened
	Hold    bool
	Active  bool
	NoStop  string     // why the person cannot stop it, or ""
	Shared  *sharedGPU // nil unless it has a part of a GPU
	Left    *time.Time
	Done    int64 // part of the time limit that has passed, in percent
	Env     []string
	GPUs    gpuPanel
	Advice  []string // as rc why prints it
	Outputs []outputPanel
	// MoreOutputs is the number of hosts after those of Outputs.
	MoreOutputs int
	Owner       bool // the person may read its results and repeat it
	HasResults  bool
	Again       repeat
	// ResumesFailed: the job is a hold with the devices of a failed job that has left results.
	ResumesFailed bool
}

// outputPanel shows the output of a job on one host.
type outputPanel struct {
	Job     *wire.Job
	Suffix  string         // of the IDs of its elements; "" for rank 0, and for a single panel
	Lines   template.HTML  // the last ones
	Cut     bool           // there are earlier ones
	Missing string         // why there are none
	Steps   []suggest.Step // that follow from Missing
	Closed  bool           // there are none to wait for
	Private bool           // it is closed because the person may not read them
	// Unreachable is true while new lines cannot arrive, because the leader or the host is missing.
	Unreachable bool
}

// Started reports whether the job has run, so that it may have output.
func (p outputPanel) Started() bool { return p.Job.StartedAt != nil || len(p.Job.EarlierAttempts) > 0 }

const (
	// hostsWithOutput limits the panels of output in a page, because each has its own connection.
	hostsWithOutput = 8
	// adviceTimeout limits how long a page waits for advice.
	adviceTimeout = time.Second
)

// outputPanels returns an empty panel for each host of a job, and how many hosts get none. As in rc logs, the job
// of a later rank stands only for its own host.
func outputPanels(view *wire.JobView) (panels []outputPanel, more int) {
	if view.Job.Rank > 0 || len(view.Ranks) == 0 {
		return []outputPanel{{Job: &view.Job}}, 0
	}
	ranks := view.Ranks
	// The traceback is in the output of the rank that has failed first.
	if i := slices.IndexFunc(ranks, failedByItself); i > 0 {
		ranks = slices.Concat(ranks[i:i+1], ranks[:i], ranks[i+1:])
	}
	for i := range min(len(ranks), hostsWithOutput) {
		panel := outputPanel{Job: &ranks[i]}
		if rank := ranks[i].Rank; rank > 0 { // not the position, which changes while a page is open
			panel.Suffix = "-" + strconv.Itoa(rank)
		}
		panels = append(panels, panel)
	}
	return panels, len(view.Ranks) - len(panels)
}

func failedByItself(rank wire.Job) bool {
	return rank.State == model.JobFailed.String() && !rank.AfterOtherRank
}

// advice returns with which other options a job would start sooner, if it waits for devices and is the person's.
func (v *visit) advice(j *wire.Job) []string {
	isOwn := v.mine(j) || v.owns(j)
	if v.stale || !isOwn || j.State != model.JobQueued.String() || len(j.Gates) > 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(v.ctx, adviceTimeout)
	defer cancel()
	e, err := v.Explain(ctx, client.ExplainOptions{JobID: j.ID, Advice: true})
	if err != nil {
		return nil
	}
	return e.AdviceLines("")
}

// lastLines is the number of lines of output in a page without JavaScript.
const lastLines = 200

func (v *visit) job() (any, error) {
	id := v.r.PathValue("id")
	view, err := v.JobView(v.ctx, id)
	if err != nil {
		return nil, err
	}
	j := &view.Job
	v.title = strings.TrimSpace(j.ID + " " + j.Name)
	p := jobPage{JobView: view, Hold: j.Kind == "hold", Active: !client.Terminal(j), NoStop: v.whyNoStop(j), Env: j.EnvNames}
	for name := range j.Env {
		p.Env = append(p.Env, name)
	}
	slices.Sort(p.Env)
	if end := view.LatestEnd(); !end.IsZero() && j.StartedAt != nil && p.Active {
		p.Left, p.Done = &end, percent(int64(v.now().Sub(*j.StartedAt)), int64(end.Sub(*j.StartedAt)))
	}
	p.Outputs, p.MoreOutputs = outputPanels(view)
	p.HasResults = hasResults(j) || hasOutputVolume(j)
	_ = inParallel( // the page is useful without them
		func() error {
			p.Advice, p.ResumesFailed, p.Shared = v.advice(j), v.resumesFailed(j), v.sharedGPUOf(j)
			return nil
		},
		func() error {
			p.whatHappened = v.lastSteps(j.ID, 20)
			return nil
		},
		func() error {
			ctx, cancel := context.WithTimeout(v.ctx, gpuTimeout)
			defer cancel()
			if v.stale {
				return nil
			}
			return v.AddResultsSize(ctx, j)
		},
		func() error {
			lines := lastLines
			if isRefresh(v.r) {
				lines = 0 // output.js has them
			}
			var reading sync.WaitGroup
			for i := range p.Outputs {
				panel := &p.Outputs[i]
				panel.Unreachable = v.stale || panel.Job.NoContact
				reading.Go(func() { *panel = v.output(*panel, lines) })
			}
			reading.Wait()
			return nil
		},
		func() error {
			ctx, cancel := context.WithTimeout(v.ctx, gpuTimeout)
			defer cancel()
			if !v.stale {
				p.GPUs = v.gpuPanel(ctx, view)
			}
			return nil
		},
	)
	p.Owner = v.ownsBy(j, &p.Outputs[0])
	if p.Owner {
		p.Again = v.repeatOf(view) // needs the size of the results
	}
	return p, nil
}
