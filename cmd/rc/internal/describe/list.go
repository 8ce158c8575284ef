package describe

import (
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/model"
	"rcd/wire"
)

// JobListing defines the columns of a list of jobs; now is the current time.
func JobListing(now time.Time) table.Listing[wire.Job] {
	return table.Listing[wire.Job]{
		Name:  func(j wire.Job) string { return j.ID },
		State: func(j wire.Job) string { return j.StateWord() },
		Short: func(j wire.Job) (map[string]string, string) {
			cells, text := map[string]string{"SUBMITTER": shortSubmitter(&j)}, stateText(&j)
			switch {
			case isArrayRow(&j):
				cells["STATE"] = shortArrayState(&j)
				if j.CutShort {
					return cells, j.Reason
				}
				return cells, ""
			case len(jobNotes(&j, now)) > 0:
				cells["STATE"], text = shortState(j.StateWord(), jobNotes(&j, now))
				return cells, joinNotes(endBelow(&j), text)
			case utf8.RuneCountInString(text) <= maxState:
				return cells, holdBelow(&j, "")
			case j.Code == model.EndExited.String() && j.KillReason == "" && !j.CutShort && !j.SetupFailed:
				text = "" // rc describe shows the exit code
			case !client.Terminal(&j):
				text = j.Reason
			}
			cells["STATE"] = j.StateWord()
			return cells, holdBelow(&j, text)
		},
		OneLine: true,
		Columns: []table.Column[wire.Job]{
			{Heading: "JOB", In: table.AllTables, Cell: func(j wire.Job) string { return j.ID }},
			{Heading: "NAME", In: table.AllTables, Optional: true, Cell: func(j wire.Job) string { return j.Name }},
			{Heading: "DEVICE", In: table.NarrowOnly, Cell: func(j wire.Job) string { return ShortDevices(&j) }},
			{Heading: "DEVICE", In: table.WideOnly, Cell: func(j wire.Job) string { return Ranges(j.DeviceID) }},
			{Heading: "STATE", In: table.NarrowOnly, Cell: func(j wire.Job) string { return withNotes(briefState(&j), jobNotes(&j, now)) }},
			{Heading: "STATE", In: table.WideOnly, Cell: func(j wire.Job) string { return withNotes(stateText(&j), jobNotes(&j, now)) }},
			{Heading: "SUBMITTER", In: table.AllTables, Cell: func(j wire.Job) string { return j.Submitter }},
			{Heading: "STARTED", In: table.NarrowOnly, Droppable: true, Cell: func(j wire.Job) string { return human.Ago(j.StartedAt, now) }},
			{Heading: "SUBMITTED", In: table.WideOnly, Cell: func(j wire.Job) string { return human.FullTime(&j.SubmittedAt) }},
			{Heading: "STARTED", In: table.WideOnly, Cell: func(j wire.Job) string { return human.FullTime(j.StartedAt) }},
			{Heading: "FINISHED", In: table.WideOnly, Cell: func(j wire.Job) string { return human.FullTime(j.FinishedAt) }},
			{Heading: "DURATION", In: table.AllTables, Cell: func(j wire.Job) string { return RunDuration(&j, now) }},
			{Heading: "EXIT", In: table.WideOnly, Cell: func(j wire.Job) string { return exitText(&j) }},
			{Heading: "ORIGIN", In: table.WideOnly, Cell: func(j wire.Job) string { return j.Origin }},
			{Heading: "PRIORITY", In: table.WideOnly, Cell: func(j wire.Job) string { return strconv.Itoa(j.Priority) }},
			{Heading: "SELECTOR", In: table.WideOnly, Cell: func(j wire.Job) string { return j.Selector }},
			{Heading: "HOLD", In: table.WideOnly, Cell: func(j wire.Job) string { return j.Hold }},
			{Heading: "COMMAND", In: table.AllTables, Cell: func(j wire.Job) string { return commandText(&j) }},
		},
	}
}

// jobNotes is returnNotes for a job. After its end, only how often it has returned matters.
func jobNotes(j *wire.Job, now time.Time) []string {
	row := j.Row(wire.RowsBrief)
	if client.Terminal(j) {
		row.Preemptible, row.Requeue = false, false
	}
	return returnNotes(&row, now)
}

// endBelow returns how a job has ended, if its state does not show that.
func endBelow(j *wire.Job) string {
	if text := stateText(j); client.Terminal(j) && text != j.StateWord() {
		return text
	}
	return ""
}

// commandText returns the command of a job, the image whose command it runs, or the reason of a hold.
func commandText(j *wire.Job) string {
	switch {
	case j.Kind == KindHold:
		return human.WithNote(j.Kind, j.Reason)
	case len(j.Command) == 0:
		return j.Image
	}
	return human.WholeCommand(j.Command)
}

// shortCell is the length up to which a narrow table shows a submitter and the reason of a hold whole.
const shortCell = 10

// shortSubmitter returns the submitter of a job, without its machine if that is long.
func shortSubmitter(j *wire.Job) string {
	if user, _, _ := strings.Cut(j.Submitter, "@"); len(j.Submitter) > shortCell && user != "" {
		return user
	}
	return j.Submitter
}

// holdBelow returns the text for below a row, after the reason of a hold that is too long for its cell.
func holdBelow(j *wire.Job, text string) string {
	if j.Kind != KindHold || utf8.RuneCountInString(j.Reason) <= shortCell {
		return text
	}
	return strings.TrimPrefix(text+"; hold: "+j.Reason, "; ")
}

// WithoutCopies removes the copies of files and the connections of rc ssh and rc forward from a list, unless
// the format shows everything.
func WithoutCopies(jobs []wire.Job, format string) []wire.Job {
	if format == table.FormatWide {
		return jobs
	}
	return slices.DeleteFunc(jobs, func(j wire.Job) bool { return j.IsTransfer() })
}
