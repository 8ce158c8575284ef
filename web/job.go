package web

import (
	"context"
	"html/template"
	"slices"
	"strings"
	"time"

	"rcd/client"
	"rcd/wire"
)

// jobPage shows one job.
type jobPage struct {
	*wire.JobView
	Steps    []wire.WhyStep
	Hold     bool
	Active   bool
	Mine     bool // the person may stop it
	Left     *time.Time
	Done     int64 // part of the time limit that has passed, in percent
	Env      []string
	GPUs     gpuPanel
	Output   template.HTML // the last lines
	NoOutput string        // why there is none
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
	p := jobPage{JobView: view, Hold: j.Kind == "hold", Active: !client.Terminal(j), Mine: v.mine(j) && !v.stale, Env: j.EnvNames}
	for name := range j.Env {
		p.Env = append(p.Env, name)
	}
	slices.Sort(p.Env)
	if j.StartedAt != nil && j.MaxRuntimeSeconds > 0 && p.Active {
		end := j.StartedAt.Add(time.Duration(j.MaxRuntimeSeconds) * time.Second)
		p.Left, p.Done = &end, percent(int64(v.now().Sub(*j.StartedAt)/time.Second), j.MaxRuntimeSeconds)
	}
	_ = inParallel( // the page is useful without them
		func() error {
			why, err := v.Why(v.ctx, "", j.ID, 20)
			if err == nil {
				p.Steps = why.Steps
			}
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
			p.Output, p.NoOutput = v.tail(j)
			return nil
		},
		func() error {
			ctx, cancel := context.WithTimeout(v.ctx, gpuTimeout)
			defer cancel()
			// gpus.js keeps the panel up to date, so app.js does not need it when it fetches the page again.
			if !v.stale && v.r.Header.Get("Sec-Fetch-Dest") != "empty" {
				p.GPUs = v.gpuPanel(ctx, view)
			}
			return nil
		},
	)
	return p, nil
}
