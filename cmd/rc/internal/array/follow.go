package array

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// linePace is the least time between two lines of progress without a terminal, so that the log of a day
// stays short.
const linePace = 30 * time.Second

// Follower waits for an array and reports its progress. It never stops one.
type Follower struct {
	Client *client.Client
	Now    func() time.Time // the time of the cluster
	Log    func(suggest.Message)
	// Bar replaces the line of progress on a terminal, which can change its width. If it is nil, Log gets a
	// line now and then.
	Bar func(line func(cols int) string)
	// Scheduled: wait until no member is queued, not for the end.
	Scheduled bool
	// Seen, if not nil, receives each state of the array.
	Seen func(*wire.Array)
	// Unopened, if not nil, receives wire.Array.UnopenedGPU each time that it is set.
	Unopened func(*wire.UnopenedGPU)

	counts   string    // in the last line
	printed  time.Time // of the last line
	why      string    // why the array waits, as last reported
	asked    time.Time // for that reason
	reported bool      // the first failure
	started  bool      // the time limits of the first running members have been checked
}

var errArrived = errors.New("the array has reached the requested state")

// Arrived reports whether an array has reached the requested state.
func (f *Follower) Arrived(a *wire.Array) bool { return a.Ended() || (f.Scheduled && a.Queued == 0) }

// Wait returns an array when it has reached the requested state. After an error, it returns the last known
// state, or nil.
func (f *Follower) Wait(ctx context.Context, id string) (last *wire.Array, err error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	f.counts, f.printed, f.why, f.asked, f.reported, f.started = "", f.Now(), "", time.Time{}, false, false
	_, err = f.Client.WaitArray(ctx, id, func(a *wire.Array) {
		last = a
		if f.Seen != nil {
			f.Seen(a)
		}
		if f.Arrived(a) {
			cancel(errArrived)
			return
		}
		if a.UnopenedGPU != nil && f.Unopened != nil {
			f.Unopened(a.UnopenedGPU)
		}
		f.reportInheritedLimit(ctx, a)
		f.reportFailure(ctx, a)
		f.reportWait(ctx, a)
		f.reportProgress(a)
	})
	if errors.Is(context.Cause(ctx), errArrived) {
		return last, nil
	}
	return last, err
}

func (f *Follower) reportProgress(a *wire.Array) {
	now, counts := f.Now(), describe.ArrayCounts(a)
	if f.Bar != nil {
		f.Bar(func(cols int) string { return bar(a, now.Sub(a.SubmittedAt), cols) })
	} else if counts != f.counts && now.Sub(f.printed) >= linePace {
		f.counts, f.printed = counts, now
		f.Log(suggest.Textf("array %s: %s", a.ID, counts))
	}
}

// bar returns a line that is shorter than cols: "[=====     ] 46/200 ended, 3 failed, 4 running, 2m10s".
func bar(a *wire.Array, took time.Duration, cols int) string {
	const widest, narrowest = 24, 5
	ended := a.Size - a.Queued - a.Running
	text := fmt.Sprintf("%d/%d ended", ended, a.Size)
	for _, state := range []wire.ArrayState{wire.ArrayFailed, wire.ArrayCancelled, wire.ArrayRunning} {
		if n := a.Count(state); n > 0 {
			text += fmt.Sprintf(", %d %s", n, state)
		}
	}
	text += ", " + human.Duration(took)
	if cells := min(cols-utf8.RuneCountInString(text)-len("[] ")-1, widest); cells >= narrowest {
		done := cells * ended / a.Size
		text = "[" + strings.Repeat("=", done) + strings.Repeat(" ", cells-done) + "] " + text
	}
	return textfmt.Chars(text, max(cols-1, 1))
}

// first returns the first member with a result, or nil, also after an error.
func first(ctx context.Context, c *client.Client, id string, result wire.ArrayState) *wire.ArrayMember {
	list, err := c.ArrayMembers(ctx, id, client.MembersOptions{Result: result, Limit: 1})
	if err != nil || len(list.Members) == 0 {
		return nil
	}
	return &list.Members[0]
}

// reportInheritedLimit reports the shortest time limit that the first running members have inherited
// from their devices.
func (f *Follower) reportInheritedLimit(ctx context.Context, a *wire.Array) {
	const sample = 200 // the longest page of jobs
	if a.Running == 0 || f.started {
		return
	}
	var jobs []wire.Job
	for _, state := range []model.JobState{model.JobAssigned, model.JobRunning} {
		page, _ := f.Client.Jobs(ctx, client.JobsOptions{Array: a.ID, State: state.String(), Limit: sample})
		jobs = append(jobs, page...)
	}
	f.started = len(jobs) > 0 // otherwise, try again after the next change
	if jobs = slices.DeleteFunc(jobs, func(j wire.Job) bool { return !j.LimitOfDevice }); len(jobs) > 0 {
		j := slices.MinFunc(jobs, func(a, b wire.Job) int { return cmp.Compare(a.MaxRuntimeSeconds, b.MaxRuntimeSeconds) })
		f.Log(suggest.Textf("job %s %s", j.ID, describe.Assignment(&j)))
	}
}

// reportFailure reports one failure, so that the user can stop an array in which every job fails.
func (f *Follower) reportFailure(ctx context.Context, a *wire.Array) {
	if a.Failed == 0 || f.reported {
		return
	}
	f.reported = true
	if m := first(ctx, f.Client, a.ID, wire.ArrayFailed); m != nil {
		f.Log(suggest.Textf("job %s: %s", human.WithNote(m.JobID, describe.MemberValues(a, m)), human.FirstOf(m.Message, m.State)).
			With(suggest.RC("Logs", "logs", m.JobID)))
	}
}

// reportWait reports why no member runs.
func (f *Follower) reportWait(ctx context.Context, a *wire.Array) {
	if a.Running > 0 || f.Now().Sub(f.asked) < linePace {
		return
	}
	f.asked = f.Now()
	m := first(ctx, f.Client, a.ID, wire.ArrayQueued)
	if m == nil {
		return
	}
	view, err := f.Client.JobView(ctx, m.JobID)
	if err != nil || view.Waiting == nil || len(view.Waiting.Reasons) == 0 {
		return // the wait reports errors
	}
	if why := describe.WhyItWaits(view.Waiting.Reasons); why != f.why {
		where, _ := describe.State(view)
		f.why = why
		f.Log(suggest.Textf("the next job of array %s is queued%s", a.ID, where))
	}
}

// ExitCode returns the exit code for an array that has reached the requested state: 0 if all members have
// succeeded, or with Scheduled if all got a device.
func (f *Follower) ExitCode(ctx context.Context, a *wire.Array) (int, error) {
	allScheduled := f.Scheduled && a.Cancelled == 0
	if a.Succeeded == a.Size || allScheduled {
		return failure.ExitOK, nil
	}
	if !f.Scheduled {
		return failure.ExitNoCode, nil
	}
	list, err := f.Client.ArrayMembers(ctx, a.ID, client.MembersOptions{Result: wire.ArrayCancelled})
	if err != nil {
		return 0, err
	}
	for _, m := range list.Members {
		if !describe.HasStarted(&m) {
			return failure.ExitNoCode, nil
		}
	}
	return failure.ExitOK, nil
}

// TimedOut reports whether an array has not succeeded only because members were still queued at their deadline.
func TimedOut(list *wire.ArrayMembers) bool {
	late := 0
	for _, m := range list.Members {
		if m.Code == model.EndQueueTimeout.String() {
			late++
		}
	}
	return late > 0 && late+list.Array.Succeeded == list.Array.Size
}

// Why returns the state of an array, and the history of the member that explains it best: the next one in
// the queue, else the first one that did not succeed.
func Why(ctx context.Context, c *client.Client, node string, a *wire.Array, limit int) (*wire.Why, error) {
	var result wire.ArrayState
	for _, result = range []wire.ArrayState{wire.ArrayQueued, wire.ArrayRunning, wire.ArrayFailed, wire.ArrayCancelled, wire.ArraySucceeded} {
		if a.Count(result) > 0 {
			break
		}
	}
	m := first(ctx, c, a.ID, result)
	if m == nil {
		m = first(ctx, c, a.ID, "") // it has changed meanwhile, or left the history
	}
	if m == nil {
		return nil, failure.NotFound(fmt.Sprintf("no job of array %s could be read", a.ID), suggest.RC("Show the array", "describe", a.ID))
	}
	why, err := c.Why(ctx, node, m.JobID, limit)
	if err != nil {
		return nil, err
	}
	why.ID, why.State = a.ID, "A"+describe.ArrayText(a)[1:]+". "+why.State
	return why, nil
}

// Late describes an array that has not reached the requested state in time. a is nil if it could not be read.
func Late(id string, a *wire.Array, timeout time.Duration) failure.Result {
	late := failure.Result{ArrayID: id, Code: failure.CodeDeadline, Hint: suggest.Steps(suggest.RC("Keep waiting", "wait", id), suggest.RC("Stop", "kill", id)),
		Message: suggest.Textf("could not read array %s within %s", id, model.FormatDuration(timeout))}
	if a != nil {
		late.State = string(a.State)
		late.Message = suggest.Textf("array %s is still %s after %s: %s", id, a.State, model.FormatDuration(timeout), describe.ArrayCounts(a))
	}
	return late
}
