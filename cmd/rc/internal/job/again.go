package job

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/cmd/rc/internal/failure"
	"rcd/model"
	"rcd/wire"
)

// Again is a job or an array that is submitted again.
type Again struct {
	ID      string
	Changes client.AgainOptions
	Members client.AgainArrayOptions // only for an array

	keptBy string // the hold that has got the devices of the job, or ""
}

// Repeat makes Submit send a in place of a new job. It returns the earlier job, or one of the array, and the
// options for Complete and Submit: they contain only what the checks of Files and of a hold need. Set Files first.
func (r *Tracker) Repeat(a *Again) (*wire.Job, client.SubmitOptions, error) {
	earlier, err := r.earlier(a.ID)
	if err != nil {
		return nil, client.SubmitOptions{}, err
	}
	if earlier.HeldAfter != "" { // the controllers also repeat the failed job
		if earlier, err = r.earlier(earlier.HeldAfter); err != nil {
			return nil, client.SubmitOptions{}, err
		}
	}
	if err := a.checkBatch(earlier, r.Files); err != nil {
		return nil, client.SubmitOptions{}, err
	}
	a.keptBy = earlier.KeptBy
	if r.again = a; describe.IsArrayID(a.ID) {
		r.Members = &client.ArrayOptions{}
	}
	if parents := slices.Concat(earlier.After, earlier.AfterAny); len(parents) > 0 && len(r.After)+len(r.AfterAny) == 0 {
		r.emit(Warning{Text: fmt.Sprintf("%s waited for %s; without --after, it now waits for no other job", a.ID, strings.Join(parents, ", "))})
	}
	o := client.SubmitOptions{Command: earlier.Command, NoWait: a.Changes.NoWait, RequestID: a.Changes.RequestID}
	o.Image, o.Entrypoint = earlier.Image, earlier.Entrypoint // they may stand for the command
	if r.Files != "" {
		if o.Cwd = earlier.Cwd; a.Changes.Cwd != nil {
			o.Cwd = *a.Changes.Cwd
		}
	}
	return earlier, o, nil
}

// earlier returns the job with exactly this ID, or a member of the array.
func (r *Tracker) earlier(id string) (*wire.Job, error) {
	if _, isJob := model.ParseJobID(id); isJob {
		job, err := r.Client.Job(r.ctx, id)
		if err != nil || job.ID == id { // reads accept a prefix
			return job, err
		}
	} else if describe.IsArrayID(id) {
		if _, err := r.Client.Array(r.ctx, id); err != nil {
			return nil, err
		}
		members, err := r.Client.Jobs(r.ctx, client.JobsOptions{Array: id, Limit: 1})
		if err != nil {
			return nil, err
		}
		if len(members) > 0 {
			return &members[0], nil
		}
	}
	return nil, failure.NotFound(fmt.Sprintf("no such job or array %q; use the complete ID that rc jobs shows", id))
}

// sendAgain is send after Repeat. o contains what the tracker has decided.
func (r *Tracker) sendAgain(ctx context.Context, o client.SubmitOptions) (job *wire.Job, err error) {
	c := r.again.Changes
	c.Submitter, c.RequestID, c.StartBy, c.NoWait = o.Submitter, o.RequestID, o.StartBy, o.NoWait
	c.Session, c.QueueSession, c.Hold, c.Job, c.Bundle, c.Files = o.Session, o.QueueSession, o.Hold, o.Job, o.Bundle, o.Files
	c.After, c.AfterAny = o.After, o.AfterAny
	if c.Cwd != nil && r.Files != "" {
		c.Cwd = &o.Cwd // as WithSync has cleaned it
	}
	if describe.IsArrayID(r.again.ID) {
		var sent *wire.Resubmitted
		if sent, err = r.Client.AgainArray(ctx, r.again.ID, c, r.again.Members); err == nil {
			job, r.Array = sent.Job, sent.Array
		}
	} else {
		job, err = r.Client.Again(ctx, r.again.ID, c)
	}
	switch {
	case job != nil:
		r.reportTakeover(ctx, job)
		if r.Members = nil; r.hold == "" {
			r.Target = describe.Requested(job)
		}
	case errors.Is(err, client.ErrNoDevice):
		err = failure.Busy("the devices of the job are not free; try again later, or remove --no-wait to wait in the queue")
	case failure.HasCode(err, "http_404", "http_405"):
		err = errors.New("the controllers are too old to submit a job again; use rc run, see: rc describe " + r.again.ID)
	}
	return job, err
}
