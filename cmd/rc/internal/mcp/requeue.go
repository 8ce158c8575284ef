package mcp

import (
	"cmp"
	"context"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/joboption"
)

// EndArgs are the arguments of run and again for what happens when a job is stopped or fails.
type EndArgs struct {
	Requeue     *bool  `json:"requeue,omitempty" jsonschema:"Requeue the job at its time limit, up to 100 times. The command must resume from its own checkpoint."`
	Preemptible *bool  `json:"preemptible,omitempty" jsonschema:"Use only idle devices, exempt from quotas. The job is stopped and requeued when another job needs them."`
	Keep        string `json:"keep,omitempty" jsonschema:"Hold a failed job's devices this long, such as 15m, so that a rerun skips the queue. 0 disables."`
}

// changeEnd returns changes of a job with the arguments that are given.
func (e EndArgs) changeEnd(o client.AgainOptions) (client.AgainOptions, error) {
	o.Requeue, o.Preemptible = e.Requeue, e.Preemptible
	if e.Keep == "" {
		return o, nil
	}
	keep, err := timeArg("keep", e.Keep)
	if e.Keep == "0" {
		err = nil
	}
	o.Keep = &keep
	return o, cmp.Or(err, joboption.CheckLimit("keep", keep))
}

// withEnd returns a request with the arguments.
func (e EndArgs) withEnd(o client.SubmitOptions) (client.SubmitOptions, error) {
	given, err := e.changeEnd(client.AgainOptions{})
	o.Requeue, o.Preemptible = e.Requeue != nil && *e.Requeue, e.Preemptible != nil && *e.Preemptible
	if given.Keep != nil {
		o.Keep = *given.Keep
	}
	return o, err
}

// RequeueArgs are the arguments of the tool requeue.
type RequeueArgs struct {
	Job string `json:"job" jsonschema:"Full ID of your job or array."`
}

// Requeue stops a job, or the running jobs of an array, so that it returns to the queue.
func (t *Tools) Requeue(ctx context.Context, in RequeueArgs, _ func(string)) (*Answer, error) {
	stopped, text, err := t.cluster(nil).Requeue(ctx, in.Job, t.conf.Submitter)
	if text == "" {
		return nil, err
	}
	a := &Answer{Job: in.Job}
	if stopped != nil {
		a = answerFor(stopped)
	}
	if err != nil {
		text += ". Not all were stopped: " + advice(err)
	}
	a.Message = text + ". Wait for it: " + next("output", "job", in.Job, "wait", 30)
	return a, nil
}
