package job

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/clock"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// send submits a job. With r.Members it submits an array, sets r.Array, and returns no job.
func (r *Tracker) send(ctx context.Context, o client.SubmitOptions) (_ *wire.Job, err error) {
	if r.again != nil {
		return r.sendAgain(ctx, o)
	}
	if s := r.Service; s != nil {
		s.Result, err = r.Client.SetService(ctx, s.Name, o, s.Options)
		return nil, err
	}
	if r.Members == nil {
		return r.Client.Submit(ctx, o)
	}
	r.Array, err = r.Client.SubmitArray(ctx, o, *r.Members)
	return nil, err
}

// undoArray is undoSubmit for an array whose submit has an unknown outcome.
func (r *Tracker) undoArray(ctx context.Context, o client.SubmitOptions, why string, code int) error {
	if _, err := r.send(ctx, o); err != nil || r.Array == nil {
		return r.abort(code, suggest.Text(why+"the array may have been submitted").With(suggest.RC("Check", "jobs", "--submitter", r.Submitter)))
	}
	return r.abort(code, r.StopArray(ctx, r.Array.ID).Within(why, ""))
}

// StopArray stops an array after an interruption, updates r.Array, and returns a message about the result.
func (r *Tracker) StopArray(ctx context.Context, id string) suggest.Message {
	stopped, err := r.Client.KillArray(ctx, id, r.Submitter)
	switch {
	case errors.Is(err, client.ErrNotCancellable):
		return suggest.Text("array " + id + " had already ended").With(suggest.RC("Results", "describe", id))
	case err != nil:
		return failure.Message(err).Within("could not stop array "+id+": ", "").With(suggest.RC("Stop", "kill", id))
	}
	r.Array = stopped
	return describe.ArrayStop(stopped)
}

// lateRetry is the time between two tries of CancelLate. The deadline of the controllers is later than that
// of rc by the time that the submit took.
const lateRetry = 250 * time.Millisecond

// CancelLate makes the members of an array end that are still queued after Timeout, until stop. The
// controllers end all of them with their next log entry, but an idle cluster has none, so it cancels one.
func (r *Tracker) CancelLate(id string) (stop func()) {
	if r.Timeout <= 0 {
		return func() {}
	}
	return r.inBackground(r.ctx, time.Until(r.startBy()), func(ctx context.Context, c *client.Client) {
		for clock.Sleep(ctx, lateRetry) == nil {
			if left, err := cancelLast(ctx, c, id, r.Submitter); !left && err == nil { // the wait for the array reports errors
				return
			}
		}
	})
}

// cancelLast cancels the last member of an array that waits for its first attempt, if one is left.
func cancelLast(ctx context.Context, c *client.Client, id, submitter string) (left bool, err error) {
	queued, err := c.Jobs(ctx, client.JobsOptions{Array: id, State: model.JobQueued.String(), Limit: 1})
	if err != nil || len(queued) == 0 || len(queued[0].EarlierAttempts) > 0 {
		return false, err
	}
	return true, c.Kill(ctx, queued[0].ID, submitter)
}

// checkRepeatedArray is checkRepeated for an array.
func (r *Tracker) checkRepeatedArray() {
	first, _ := model.ParseArrayID(r.Array.ID)
	switch job, err := r.Client.Job(r.ctx, model.JobID(first)); {
	case failure.IsOverload(err):
		r.warnOfSkippedCheck("array "+r.Array.ID+" was submitted earlier with this request ID and other files", suggest.RC("Check", "describe", r.Array.ID))
	case err == nil && job.Bundle != nil && job.Bundle.ID != r.bundle.ID:
		r.emit(Warning{Text: fmt.Sprintf("array %s was submitted earlier with this request ID, and uses the files uploaded then", r.Array.ID)})
	}
}

// FindArray returns the array that a word names, or nil if the word is something else. That includes the
// start of the ID of a device on a host with a name such as a-1.
func (c Cluster) FindArray(ctx context.Context, word string) (*wire.Array, error) {
	if !describe.IsArrayID(word) {
		return nil, nil
	}
	array, err := c.Client.Array(ctx, word)
	if errors.Is(err, client.ErrNotFound) {
		c.Events = nil
		if _, err := c.ResolveDevice(ctx, word); failure.CodeOf(err) != failure.ExitNotFound {
			return nil, nil
		}
	}
	return array, err
}

// maxLabel limits the values in front of each line of a member, in characters.
const maxLabel = 40

// logsPageSize is the number of members that are listed, and whose logs are requested, at a time.
// Following uses smaller pages, because it lists them again whenever a member starts.
const logsPageSize = 1000

// arrayLogs prints the output of the members of an array, with the member in front of each line.
type arrayLogs struct {
	Cluster
	out     io.Writer
	options client.LogsOptions
	cancel  context.CancelCauseFunc // ends all members after an error that they would all get

	lines   sync.Mutex // guards out and missing
	missing bool

	seen    map[string]bool // members that are or were printed, or ended without a start
	next    string          // the first member that is not in seen; "": start at the beginning
	notes   noteReporter
	running sync.WaitGroup
}

// LogsOfArray writes the output of all members of an array that have started. It writes one member after
// the other; with o.Follow, it writes those that run at the same time, until the array has ended. The error
// is client.ErrOutputMissing if only a part of the output could be read.
func (c Cluster) LogsOfArray(ctx context.Context, id string, out io.Writer, o client.LogsOptions) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	o.SkipRedrawn = o.SkipRedrawn || !o.Follow // rankWriter would drop these states
	l := &arrayLogs{Cluster: c, out: out, options: o, cancel: cancel, seen: map[string]bool{}}
	err := l.printNew(ctx, id, logsPageSize)
	if err == nil && o.Follow {
		l.options.Tail, l.options.SkipRedrawn = nil, false // all output of the other members is new
		var ended *wire.Array
		ended, err = c.Client.WaitArray(ctx, id, func(a *wire.Array) {
			if a.Size-a.Queued != len(l.seen) {
				if err := l.printNew(ctx, id, pageSize); err != nil && (a.Ended() || !errors.Is(err, client.ErrUnreachable)) {
					cancel(err)
				}
			}
		})
		if err == nil {
			for _, m := range c.membersWithFiles(ctx, ended).Members { // a start adds notes after printNew has seen the member
				l.notes.update(l.emit, &wire.Job{ID: m.JobID, Work: m.Work})
			}
		}
	}
	if err != nil {
		cancel(err)
	}
	l.running.Wait()
	if err = context.Cause(ctx); err == nil && l.missing {
		return client.ErrOutputMissing
	}
	return err
}

// printNew prints or follows the members that have started since the last call.
func (l *arrayLogs) printNew(ctx context.Context, id string, perPage int) error {
	queued := false
	for cursor := l.next; ; {
		page, err := l.Client.ArrayMembers(ctx, id, client.MembersOptions{Cursor: cursor, Limit: perPage})
		if err != nil {
			return err
		}
		var stored, followed []wire.ArrayMember
		for _, m := range page.Members {
			if !queued {
				l.next = m.JobID
			}
			if l.seen[m.JobID] {
				continue
			}
			if m.Result == wire.ArrayQueued {
				queued = true
				continue
			}
			l.seen[m.JobID] = true
			l.notes.update(l.emit, &wire.Job{ID: m.JobID, Work: m.Work})
			if l.options.Follow && m.Result == wire.ArrayRunning {
				followed = append(followed, m)
			} else if describe.HasStarted(&m) {
				stored = append(stored, m)
			}
		}
		l.printStored(ctx, &page.Array, stored)
		for _, m := range followed {
			label, o := labelOf(&page.Array, &m), l.options
			l.running.Go(func() {
				l.print(ctx, m.JobID, label, func(out io.Writer) error { return l.Client.LogsWith(ctx, m.JobID, out, o) })
			})
		}
		// Members start in their order, so the rest of a long queue needs no requests.
		onlyQueuedRemain := queued && len(l.seen) == page.Array.Size-page.Array.Queued
		cursor = page.NextCursor
		if cursor == "" || onlyQueuedRemain {
			return nil
		}
	}
}

// printStored prints the logs of members, one after the other.
func (l *arrayLogs) printStored(ctx context.Context, array *wire.Array, members []wire.ArrayMember) {
	if len(members) == 0 {
		return
	}
	logs := l.Client.ArrayLogs(array.ID, members[len(members)-1].JobID, l.options)
	for _, m := range members {
		if ctx.Err() == nil {
			l.print(ctx, m.JobID, labelOf(array, &m), func(out io.Writer) error { return logs.Copy(ctx, m.JobID, out) })
		}
	}
}

// labelOf returns what is printed in front of each line of a member.
func labelOf(array *wire.Array, m *wire.ArrayMember) string {
	if values := describe.MemberValues(array, m); values != "" {
		return m.JobID + " " + textfmt.Chars(values, maxLabel)
	}
	return m.JobID
}

// print prints what read writes, with label in front of each line.
func (l *arrayLogs) print(ctx context.Context, id, label string, read func(io.Writer) error) {
	out := &rankWriter{mu: &l.lines, out: l.out, label: label}
	err := read(out)
	err = cmp.Or(out.flush(), err)
	if err == nil {
		return
	}
	ofAll := errors.As(err, new(*client.OutputError)) || term.BrokenPipe(err) || failure.HasCode(err, wire.CodeBadRequest, failure.CodeNotOwner)
	if ofAll || ctx.Err() != nil {
		l.cancel(err)
		return
	}
	l.lines.Lock()
	defer l.lines.Unlock()
	l.missing = true
	// For ErrOutputMissing, the printed logs already contain a line that reports the gap.
	if !errors.Is(err, client.ErrOutputMissing) {
		l.emit(Warning{Text: fmt.Sprintf("could not read the logs of job %s: %s", id, failure.Text(err))})
	}
}

// SplitArrays separates the IDs of arrays from the others.
func SplitArrays(ids []string) (arrays, others []string) {
	for _, id := range ids {
		if describe.IsArrayID(id) {
			arrays = append(arrays, id)
		} else {
			others = append(others, id)
		}
	}
	return arrays, others
}

// CheckArrays returns an error unless all these arrays exist.
func (c Cluster) CheckArrays(ctx context.Context, ids []string) error {
	for _, id := range ids {
		if _, err := c.Client.Array(ctx, id); err != nil {
			return err
		}
	}
	return nil
}

// ViewsOfArray returns the jobs of an array in their order, without their places in the queue.
func ViewsOfArray(ctx context.Context, c *client.Client, id string) (views []*wire.JobView, err error) {
	err = c.EachJob(ctx, client.JobsOptions{Array: id, Limit: pageSize, Pages: wire.MaxJoinedPages}, func(j *wire.Job) bool {
		views = append(views, &wire.JobView{Job: *j})
		return true
	})
	slices.Reverse(views)
	return views, err
}

// Kill requests the end of a job or of an array.
func (c Cluster) Kill(ctx context.Context, id string, o client.KillOptions) error {
	if !describe.IsArrayID(id) {
		return c.Client.KillWith(ctx, id, o)
	}
	_, err := c.Client.KillArrayWith(ctx, id, o)
	return err
}

// NoArray returns an error if a command for single jobs has got the ID of an array.
func NoArray(id string) error {
	if !describe.IsArrayID(id) {
		return nil
	}
	return failure.Misuse(suggest.Text(id + " is an array, and this command needs a job").With(suggest.RC("List its jobs", "jobs", id)))
}
