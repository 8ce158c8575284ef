package job

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/describe"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// After rc again, this file reports what else belongs to the earlier job: its other repeats, and the steps of a
// pipeline that were cancelled because of it.

const (
	// relatedTimeout limits the reads for these messages. The new job does not depend on them.
	relatedTimeout = 3 * time.Second
	// searchedSteps limits the killed jobs and arrays among which steps are sought, newest first.
	searchedSteps = 2000
	// shownSteps limits the commands in a message. Each of them reports the steps after its own.
	shownSteps = 10
)

// submitted is a job or an array.
type submitted struct {
	id               string
	state            string // in words
	ended, succeeded bool
	repeats          string
	repeatedBy       []string
	size, left       int // of an array: its members, and those that have not succeeded
}

func (s submitted) failed() bool { return s.ended && !s.succeeded }

func submittedJob(j *wire.Job) submitted {
	return submitted{
		id: j.ID, state: j.State, ended: client.Terminal(j), succeeded: j.State == model.JobSucceeded.String(),
		repeats: j.Repeats, repeatedBy: j.RepeatedBy,
	}
}

// readSubmitted returns the job or array with exactly this ID, or client.ErrNotFound.
func (c Cluster) readSubmitted(ctx context.Context, id string) (submitted, error) {
	if describe.IsArrayID(id) {
		a, err := c.Client.Array(ctx, id)
		if err != nil {
			return submitted{}, err
		}
		return submitted{
			id: id, state: describe.ArrayCounts(a), ended: a.Ended(), succeeded: a.State == wire.ArraySucceeded,
			repeats: a.Repeats, repeatedBy: a.RepeatedBy, size: a.Size, left: a.Size - a.Succeeded,
		}, nil
	}
	j, err := c.Client.Job(ctx, id)
	if err != nil {
		return submitted{}, err
	}
	return submittedJob(j), nil
}

// reportRelated runs after the submit. job is the new one, or nil for r.Array.
func (r *Tracker) reportRelated(ctx context.Context, job *wire.Job) {
	ctx, cancel := context.WithTimeout(ctx, relatedTimeout)
	defer cancel()
	earlier, id := r.again.earlier, ""
	if job != nil {
		id = job.ID
	} else if r.Array != nil {
		id = r.Array.ID
	}
	if !earlier.ended {
		r.emit(Warning(suggest.Textf("%s has not ended (%s), so %s is a duplicate", earlier.id, earlier.state, id).
			With(suggest.RC("To keep only the new one", "kill", earlier.id))))
	}
	if repeats := r.repeatsText(ctx, id); !repeats.IsZero() {
		r.emit(Warning(repeats))
	}
	r.reportSteps(ctx, id)
}

// reportSteps reports the steps that the earlier job has cancelled. If that was a repeat without steps, they
// are those of the job that it repeats.
func (r *Tracker) reportSteps(ctx context.Context, newID string) {
	for s := r.again.earlier; s.failed(); {
		if steps := r.cancelledSteps(ctx, s.id); len(steps) > 0 {
			r.emit(Warning{Text: r.stepsText(ctx, steps, s.id, newID)})
			return
		}
		if s.repeats == "" {
			return
		}
		s, _ = r.readSubmitted(ctx, s.repeats) // an error ends the search
	}
}

// repeatsText returns the message about the other repeats of the earlier job or array, if any.
func (r *Tracker) repeatsText(ctx context.Context, newID string) suggest.Message {
	if r.again.repairedBy != "" {
		return r.repairText(ctx, newID)
	}
	// With a known request ID, the new job is among them.
	others := slices.DeleteFunc(slices.Clone(r.again.earlier.repeatedBy), func(id string) bool { return id == newID })
	if len(others) == 0 {
		return suggest.Message{}
	}
	last, err := r.readSubmitted(ctx, others[len(others)-1])
	if err != nil {
		return suggest.Message{}
	}
	text := suggest.Textf("%s was already resubmitted as %s (%s)", last.repeats, last.id, last.state)
	if !last.ended {
		return text.With(suggest.RC("To keep only "+newID, "kill", last.id))
	}
	return text
}

// repairText returns the message for a --failed that runs jobs which an earlier --failed has run. It is no refusal,
// because scripts repeat the command until it succeeds.
func (r *Tracker) repairText(ctx context.Context, newID string) suggest.Message {
	text := fmt.Sprintf("the failed jobs of %s were already resubmitted as %s", r.again.earlier.id, r.again.repairedBy)
	last, err := r.readSubmitted(ctx, r.again.repairedBy)
	if err == nil {
		text += " (" + last.state + ")"
	}
	text += ", and " + newID + " runs all of them again"
	if last.failed() && describe.IsArrayID(last.id) {
		rest := r.AgainStep(ctx, "", last.id, "--failed")
		return suggest.Text(text).With(suggest.RC("To run only the rest", "kill", newID).And(rest))
	}
	return suggest.Text(text).With(suggest.RC("To stop it", "kill", newID))
}

// cancelledSteps returns the user's jobs that were cancelled because of the earlier job, also through other steps,
// oldest first. An array is one of its members with the ID of the array.
func (r *Tracker) cancelledSteps(ctx context.Context, earlier string) (steps []wire.Job) {
	first, _ := model.ParseJobID("j" + earlier[1:])
	var cancelled []wire.Job
	read := 0
	which := client.JobsOptions{Submitter: r.again.submitter, State: model.JobKilled.String(), ByArray: true, Limit: pageSize}
	_ = r.Client.EachJob(ctx, which, func(j *wire.Job) bool { // after an error, the message has fewer steps
		number, _ := model.ParseJobID(j.ID)
		if j.Code == model.EndDependency.String() && j.Kind == model.KindJob.String() && j.Rank == 0 {
			cancelled = append(cancelled, *j)
		}
		read++
		return number > first && read < searchedSteps
	})
	affected := map[string]bool{earlier: true}
	for _, j := range slices.Backward(cancelled) {
		if j.Array != "" {
			j.ID = j.Array
		}
		if !affected[j.ID] && slices.ContainsFunc(slices.Concat(j.After, j.AfterAny, j.From), func(id string) bool { return affected[id] }) {
			affected[j.ID], steps = true, append(steps, j)
		}
	}
	return steps
}

// stepsText returns the message about cancelled steps, with a command line for a POSIX shell that submits them
// after the new job or array.
func (r *Tracker) stepsText(ctx context.Context, steps []wire.Job, earlier, newID string) string {
	shown := steps[:min(len(steps), shownSteps)]
	p := pipeline{Cluster: r.Cluster, replaced: map[string]string{earlier: newID}}
	if r.again.Members.Each != nil {
		p.changed = newID
	}
	var ids, commands []string
	for i, step := range shown {
		command := "rc again " + step.ID + p.flags(ctx, &step) + " --detach"
		isParent := func(later wire.Job) bool {
			return slices.Contains(slices.Concat(later.After, later.AfterAny, later.From), step.ID)
		}
		if slices.ContainsFunc(shown[i+1:], isParent) {
			variable := strings.ReplaceAll(step.ID, "-", "")
			command, p.replaced[step.ID] = variable+"=$("+command+")", "$"+variable
		}
		ids, commands = append(ids, step.ID), append(commands, command)
	}
	text := "when " + earlier + " ended, rc cancelled " + strings.Join(ids, ", ")
	if more := len(steps) - len(shown); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	if len(p.failed) > 0 {
		text += "; first rerun " + strings.Join(p.failed, " and ") + ", which did not succeed either"
	}
	return text + ". To continue after " + newID + ": " + strings.Join(commands, " && ")
}

// pipeline finds the parents for the steps that are submitted again.
type pipeline struct {
	Cluster
	replaced map[string]string // the word in place of each known parent; "": it is left out
	failed   []string          // other parents that have not succeeded, and were not repeated
	changed  string            // the new array if it has other values, so that it completes no other
}

// flags returns the flags with the parents of a step, each after a space.
func (p *pipeline) flags(ctx context.Context, step *wire.Job) (text string) {
	add := func(flag string, ids []string, needsSuccess bool) {
		for _, id := range ids {
			if word := p.parent(ctx, id, needsSuccess); word != "" {
				text += " " + flag + " " + word
			}
		}
	}
	add("--after", slices.DeleteFunc(slices.Clone(step.After), func(id string) bool { return slices.Contains(step.From, id) }), true)
	add("--after-any", step.AfterAny, false)
	for _, id := range step.From {
		word := p.parent(ctx, id, !slices.Contains(step.AfterAny, id))
		if word == "" {
			continue
		}
		for _, array := range p.completedBy(ctx, word, id) {
			text += " --after-any " + array + fromFlags(step, id, array)
		}
		text += fromFlags(step, id, word)
	}
	return text
}

// fromFlags returns the flags for a source of a step, with a word in place of its ID.
func fromFlags(step *wire.Job, id, word string) (text string) {
	for _, source := range step.NamedSources() {
		switch of, path, narrowed := strings.Cut(source, ":"); {
		case of != id:
		case !narrowed:
			text += " --from " + word
		case strings.HasPrefix(word, "$"): // zsh reads a colon after a variable as a modifier
			text += " --from ${" + word[1:] + "}:" + textfmt.ShellWord(path)
		default:
			text += " --from " + textfmt.ShellWord(word+":"+path)
		}
	}
	return text
}

// completedBy returns the arrays with the results that the array last lacks, because it repeats only their failed
// members. They are in the order of their submits, from first on.
func (p *pipeline) completedBy(ctx context.Context, last, first string) (arrays []string) {
	if !describe.IsArrayID(last) || last == p.changed {
		return nil
	}
	s, err := p.readSubmitted(ctx, last)
	for err == nil && s.id != first && s.repeats != "" {
		size := s.size
		if s, err = p.readSubmitted(ctx, s.repeats); size < s.size && size == s.left {
			arrays = slices.Insert(arrays, 0, s.id)
		}
	}
	return arrays
}

// parent returns the word for a parent: its replacement, its last repeat if it has failed, or its ID. It is "" if
// the history no longer has it, because the submit would be refused.
func (p *pipeline) parent(ctx context.Context, id string, needsSuccess bool) string {
	if word, known := p.replaced[id]; known {
		return word
	}
	s, err := p.readSubmitted(ctx, id)
	if errors.Is(err, client.ErrNotFound) {
		p.replaced[id] = ""
		return ""
	}
	if err != nil || !needsSuccess {
		return id
	}
	for s.failed() && len(s.repeatedBy) > 0 {
		next, err := p.readSubmitted(ctx, s.repeatedBy[len(s.repeatedBy)-1])
		if err != nil || next.repeats != s.id { // one member does not replace an array
			break
		}
		s = next
	}
	if s.failed() {
		p.failed = append(p.failed, s.id)
	}
	p.replaced[id] = s.id
	return s.id
}
