package job

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/local/localpath"
	"rcd/internal/net/overload"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

// Kept means that a hold has the devices of a failed job.
type Kept struct {
	Hold *wire.Job
	At   time.Time
}

func (e Kept) String() string {
	left := time.Duration(e.Hold.MaxRuntimeSeconds) * time.Second
	if end := e.Hold.LatestEnd(); !end.IsZero() {
		left = min(left, max(end.Sub(e.At), 0))
	}
	text := fmt.Sprintf("job %s failed; hold %s keeps its devices for %s", e.Hold.HeldAfter, e.Hold.ID, human.Duration(left))
	if e.Hold.EndBy != nil {
		text += fmt.Sprintf(", and %s of its time limit is left", human.Duration(max(e.Hold.EndBy.Sub(e.At), 0)))
	}
	return text
}

// AfterKept are the next commands after Kept.
type AfterKept struct {
	Failed *wire.Job
	Sync   string // the directory of its files on this machine; "": unknown
}

func (e AfterKept) String() string { return e.Message().String() }

// Message returns the event with its steps.
func (e AfterKept) Message() suggest.Message {
	if name := e.Failed.Service; name != "" {
		return suggest.Steps(suggest.RC("To reuse them, fix the problem and rerun", "service", "set", name), suggest.RC("Release", "service", "stop", name))
	}
	again := suggest.RC("Repeat", "again", e.Failed.ID)
	if describe.CanResume(e.Failed) {
		again.Args = append(again.Args, "--resume")
	}
	switch {
	case IsBatch(e.Failed):
	case e.Sync != "":
		again.Args = append(again.Args, "--sync", pathArgument(e.Sync))
	case e.Failed.Bundle != nil:
		again.Label = "Repeat with the same code"
	case e.Failed.Files:
		again.Args, again.Incomplete = append(again.Args, "--sync", "DIR"), true
	}
	return suggest.Steps(suggest.RC("Inspect", "ssh", e.Failed.ID), again, suggest.RC("Release", "release", e.Failed.ID))
}

// NotKept means that the devices of a failed job with --keep have not become a hold.
type NotKept struct{ Failed *wire.Job }

func (e NotKept) String() string {
	return fmt.Sprintf("the devices of job %s were not kept: %s", e.Failed.ID, e.Failed.NotKept)
}

// TakesOver means that a new job gets the devices of a hold without queueing.
type TakesOver struct{ Job *wire.Job }

func (e TakesOver) String() string {
	text := fmt.Sprintf("job %s takes over the devices of hold %s", e.Job.ID, e.Job.TakesOver)
	if e.Job.EndBy == nil {
		return text
	}
	left := e.Job.EndBy.Sub(e.Job.SubmittedAt)
	if limit := time.Duration(e.Job.MaxRuntimeSeconds) * time.Second; limit != 0 && limit < left-time.Second {
		return fmt.Sprintf("%s; %s of the earlier time limit is left", text, human.Duration(left))
	}
	return fmt.Sprintf("%s; it can run for at most %s, the rest of the earlier time limit", text, human.Duration(left))
}

// lookupTimeout limits the read of a hold for a message. The result of the job must not depend on it.
const lookupTimeout = 3 * time.Second

// liveHold returns the hold with an ID, or nil if the ID is empty, or the hold has ended or cannot be read.
func (c Cluster) liveHold(ctx context.Context, id string) *wire.Job {
	if id == "" {
		return nil
	}
	ctx, cancel := overload.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	hold, err := c.Client.Job(ctx, id)
	if err != nil || client.Terminal(hold) {
		return nil
	}
	return hold
}

// reportKept reports what has become of the devices of an ended job with --keep. sync is its directory
// of --sync, if this process has submitted it.
func (c Cluster) reportKept(ctx context.Context, job *wire.Job, sync string) {
	if job.NotKept != "" {
		c.emit(NotKept{Failed: job})
	}
	if hold := c.liveHold(ctx, job.KeptBy); hold != nil {
		c.emit(Kept{Hold: hold, At: c.Now()})
		c.emit(AfterKept{Failed: job, Sync: localpath.Real(cmp.Or(sync, originOf(job).Sync))})
	}
}

// reportTakeover reports whether a job that repeats another has got the devices of its hold.
func (r *Tracker) reportTakeover(ctx context.Context, job *wire.Job) {
	switch id := r.again.keptBy; {
	case job.TakesOver != "":
		r.emit(TakesOver{Job: job})
	case id == "" || job.Hold != "":
	case r.liveHold(ctx, id) != nil:
		r.emit(Warning(suggest.Textf("job %s cannot take over the devices of hold %s, and is queued as usual; the hold continues", job.ID, id).
			With(suggest.RC("Release", "release", id))))
	case job.State == "queued":
		r.emit(Warning{Text: fmt.Sprintf("hold %s has ended, so job %s is queued as usual", id, job.ID)})
	}
}
