package mcp

import (
	"cmp"
	"context"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/joboption"
	"rcd/cmd/rc/internal/job"
	"rcd/wire"
)

// ChangeArgs are the arguments of the tool change. Those that are missing keep their value.
type ChangeArgs struct {
	Job         string  `json:"job" jsonschema:"Full ID of your queued job, hold or array."`
	MaxRuntime  string  `json:"max_runtime,omitempty" jsonschema:"New time limit, such as 2h."`
	Priority    *int    `json:"priority,omitempty" jsonschema:"From -10 to 10; higher starts sooner."`
	Name        *string `json:"name,omitempty" jsonschema:"New name."`
	AtOnce      *int    `json:"at_once,omitempty" jsonschema:"Arrays: as in run; 0 for no limit."`
	StopWaiting bool    `json:"stop_waiting,omitempty" jsonschema:"Start without the results that the job is waiting for."`
	NoResults   bool    `json:"no_results,omitempty" jsonschema:"Like stop_waiting, and also stop storing results."`
}

// Change changes a queued job or array.
func (t *Tools) Change(ctx context.Context, in ChangeArgs, _ func(string)) (*Answer, error) {
	limit, err := timeArg("max_runtime", in.MaxRuntime)
	if err := cmp.Or(err, joboption.CheckLimit("max_runtime", limit)); err != nil {
		return nil, err
	}
	o := client.ChangeOptions{Submitter: t.conf.Submitter, Priority: in.Priority, Name: in.Name, NoResults: in.NoResults, StopWaiting: in.StopWaiting, AtOnce: in.AtOnce}
	if limit != 0 {
		o.MaxRuntime = &limit
	} else if o == (client.ChangeOptions{Submitter: o.Submitter}) {
		return nil, &failure.Usage{Text: "nothing to change; add max_runtime, priority, name, at_once, stop_waiting or no_results"}
	}
	changed, text, err := t.cluster(nil).Change(ctx, in.Job, o)
	if err != nil {
		return nil, err
	}
	a := &Answer{Job: in.Job}
	if changed != nil {
		a = answerFor(changed)
	}
	a.Message = text + ". Wait for it: " + next("output", "job", in.Job, "wait", 30)
	return a, nil
}

// ExtendArgs are the arguments of the tool extend.
type ExtendArgs struct {
	Job string `json:"job" jsonschema:"Full ID of your job or hold."`
	By  string `json:"by" jsonschema:"Time to add to its limit, such as 30m."`
}

// Extend adds time to the limit of a job or a hold.
func (t *Tools) Extend(ctx context.Context, in ExtendArgs, _ func(string)) (*Answer, error) {
	by, err := timeArg("by", in.By)
	if err := cmp.Or(err, joboption.CheckLimit("by", by)); err != nil {
		return nil, err
	}
	extended, text, err := t.cluster(nil).Extend(ctx, in.Job, t.conf.Submitter, func(j *wire.Job) (time.Duration, error) {
		return job.LimitPlus(j, by), nil
	})
	if err != nil {
		return nil, err
	}
	a := answerFor(extended)
	a.Message = text
	return a, nil
}
