package describe

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// IsArrayID reports whether id has the form of the ID of an array.
func IsArrayID(id string) bool {
	_, ok := model.ParseArrayID(id)
	return ok
}

// ArrayCounts returns how many members are in each state: "46 succeeded, 4 running, 150 queued".
func ArrayCounts(a *wire.Array) string {
	var parts []string
	for _, state := range wire.ArrayStates() {
		if n := a.Count(state); n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n, state))
		}
	}
	return joinNotes(strings.Join(parts, ", "), cutShortText(a))
}

// cutShortText returns how many of the members that have succeeded may not have finished their work, or "".
func cutShortText(a *wire.Array) string {
	if a.CutShort == 0 {
		return ""
	}
	return fmt.Sprintf("%d cut short by the time limit; use --requeue", a.CutShort)
}

// ArrayText describes an array in one line: "array a-12 has ended: 197 succeeded, 3 failed".
func ArrayText(a *wire.Array) string {
	text := fmt.Sprintf("array %s has not ended: %s", a.ID, ArrayCounts(a))
	if a.Ended() {
		text = fmt.Sprintf("array %s has ended: %s", a.ID, ArrayCounts(a))
	}
	return human.WithNote(text, human.Clean(a.Message))
}

// ArrayStop describes an array after a request to stop it.
func ArrayStop(a *wire.Array) suggest.Message {
	if a.Ended() {
		return suggest.Textf("stopped array %s: %s", a.ID, ArrayCounts(a))
	}
	return suggest.Textf("stopping array %s: %s", a.ID, ArrayCounts(a)).With(suggest.RC("Wait for it", "wait", a.ID))
}

// ArrayRow returns the row that stands for an array in a table of jobs. members are those of its jobs that
// give it their start.
func ArrayRow(a *wire.Array, members []wire.Job) wire.Job {
	row := wire.Job{ID: a.ID, Array: a.ID, Name: a.Name, Submitter: a.Submitter, Command: a.Command, State: string(a.State),
		SubmittedAt: a.SubmittedAt, FinishedAt: a.FinishedAt}
	for _, m := range members {
		if m.StartedAt != nil && (row.StartedAt == nil || m.StartedAt.Before(*row.StartedAt)) {
			row.StartedAt = m.StartedAt
		}
	}
	switch a.State {
	case wire.ArrayRunning:
		row.Reason = fmt.Sprintf("%d/%d", a.Size-a.Queued-a.Running, a.Size)
		if a.Failed > 0 {
			row.Reason += fmt.Sprintf(", %d failed", a.Failed)
		}
	case wire.ArrayQueued, wire.ArraySucceeded:
		row.Reason = textfmt.Count(a.Size, "job")
	default:
		row.Reason = fmt.Sprintf("%d of %d", a.Count(a.State), a.Size)
		if a.Count(a.State) == a.Size {
			row.Reason = textfmt.Count(a.Size, "job")
		}
	}
	if a.CutShort > 0 {
		row.CutShort = true
		row.Reason += ", " + cutShortText(a)
	}
	if a.State == wire.ArrayCancelled {
		row.State = model.JobKilled.String() // as a cancelled job
	}
	row.Message = human.WithNote(string(a.State), row.Reason)
	return row
}

// isArrayRow reports whether ArrayRow has returned the job.
func isArrayRow(j *wire.Job) bool { return j.Array != "" && j.ID == j.Array }

// shortArrayState returns the state of a row of an array for a narrow table.
func shortArrayState(row *wire.Job) string {
	state, _, _ := strings.Cut(row.Message, " ")
	if state == string(wire.ArrayRunning) {
		state = "ended"
	}
	counts, _, _ := strings.Cut(strings.Replace(row.Reason, " of ", "/", 1), " ")
	return strings.TrimSuffix(counts, ",") + " " + state
}

// ArrayPlan is what rc run --explain shows about --each.
type ArrayPlan struct {
	Size     int         `json:"size"`
	Each     []wire.Axis `json:"each"`
	AtOnce   int         `json:"at_once,omitempty"`
	MaxFails int         `json:"max_fails,omitempty"`
	Commands [][]string  `json:"commands"` // of the first jobs
}

// String returns the plan as lines.
func (p *ArrayPlan) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "array: %s", textfmt.Count(p.Size, "job"))
	if limits := ArrayLimits(p.AtOnce, p.MaxFails); limits != "" {
		text.WriteString(", " + limits)
	}
	const shown = 4
	for _, axis := range p.Each {
		values, count := slices.Clone(axis.Values), fmt.Sprint(len(axis.Values))
		if len(values) > shown+2 {
			values = append(values[:shown:shown], "…", values[len(values)-1])
		}
		for i, value := range values {
			values[i] = human.FirstOf(value, "''")
		}
		if axis.Table != 0 {
			count = textfmt.Count(len(axis.Values), "row")
		}
		fmt.Fprintf(&text, "\n  %s (%s): %s", axis.Name, count, human.Clean(strings.Join(values, ", ")))
	}
	if len(p.Commands) > 0 {
		text.WriteString("\ncommands:")
		for _, command := range p.Commands {
			text.WriteString("\n  " + human.Clean(human.WholeCommand(command)))
		}
		if more := p.Size - len(p.Commands); more > 0 {
			fmt.Fprintf(&text, "\n  and %d more", more)
		}
	}
	return text.String() + "\n"
}

// ArrayLimits describes --at-once and --max-fails, or returns "" without them.
func ArrayLimits(atOnce, maxFails int) string {
	var parts []string
	if atOnce > 0 {
		parts = append(parts, fmt.Sprintf("%d at once", atOnce))
	}
	if maxFails > 0 {
		parts = append(parts, "until "+textfmt.Count(maxFails, "failure"))
	}
	return strings.Join(parts, ", ")
}

// MemberValues returns the values of a member with their names: "seed=0 lr=1e-3".
func MemberValues(a *wire.Array, m *wire.ArrayMember) string {
	var pairs []string
	for i, value := range m.Values {
		pairs = append(pairs, a.Axes[i]+"="+human.Clean(textfmt.ShellWord(value)))
	}
	return strings.Join(pairs, " ")
}

// HasStarted reports whether a member has or had a device, so that it may have output and files.
func HasStarted(m *wire.ArrayMember) bool {
	if m.Work != nil && len(m.Work.Hosts) > 0 { // in an earlier attempt, if it waits again
		return true
	}
	wasScheduled := m.Result != wire.ArrayQueued && m.Result != wire.ArrayCancelled
	return m.StartedAt != nil || wasScheduled
}

// arrayText returns the array of a job and its values, or "".
func arrayText(job *wire.Job) string {
	if job.Array == "" || job.ArrayIndex == nil {
		return job.Array
	}
	text := fmt.Sprintf("%s, index %d", job.Array, *job.ArrayIndex)
	for _, name := range slices.Sorted(maps.Keys(job.Each)) {
		text += ", " + name + "=" + textfmt.ShellWord(job.Each[name])
	}
	return text
}
