package describe

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"rcd/client"
	"rcd/cmd/rc/internal/human"
	"rcd/cmd/rc/internal/table"
	"rcd/model"
	"rcd/wire"
)

// JobListing defines the columns of a list of jobs; now is the current time.
func JobListing(now time.Time) table.Listing[wire.Job] {
	return table.Listing[wire.Job]{
		Name:  func(j wire.Job) string { return j.ID },
		State: func(j wire.Job) string { return StateWord(&j) },
		Short: func(j wire.Job) (map[string]string, string) {
			cells, text := map[string]string{"SUBMITTER": shortSubmitter(&j)}, stateText(&j)
			switch {
			case isArrayRow(&j):
				cells["STATE"] = shortArrayState(&j)
				return cells, ""
			case utf8.RuneCountInString(text) <= maxState:
				return cells, holdBelow(&j, "")
			case j.Code == model.EndExited.String() && j.KillReason == "":
				text = "" // rc describe shows the exit code
			case !client.Terminal(&j):
				text = j.Reason
			}
			cells["STATE"] = StateWord(&j)
			return cells, holdBelow(&j, text)
		},
		OneLine: true,
		Columns: []table.Column[wire.Job]{
			{Heading: "JOB", In: table.AllTables, Cell: func(j wire.Job) string { return j.ID }},
			{Heading: "NAME", In: table.AllTables, Optional: true, Cell: func(j wire.Job) string { return j.Name }},
			{Heading: "DEVICE", In: table.NarrowOnly, Cell: func(j wire.Job) string { return ShortDevices(&j) }},
			{Heading: "DEVICE", In: table.WideOnly, Cell: func(j wire.Job) string { return Ranges(j.DeviceID) }},
			{Heading: "STATE", In: table.NarrowOnly, Cell: func(j wire.Job) string { return briefState(&j) }},
			{Heading: "STATE", In: table.WideOnly, Cell: func(j wire.Job) string { return stateText(&j) }},
			{Heading: "SUBMITTER", In: table.AllTables, Cell: func(j wire.Job) string { return j.Submitter }},
			{Heading: "STARTED", In: table.NarrowOnly, Spare: true, Cell: func(j wire.Job) string { return human.Ago(j.StartedAt, now) }},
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
	return slices.DeleteFunc(jobs, func(j wire.Job) bool {
		return j.Kind == model.KindCopy.String() || j.Hold != "" && slices.Equal(j.Command, model.ForwardCommand)
	})
}

// PsJobs returns the jobs that have devices, and then the queue. If submitter is not "", it returns only
// its jobs.
func PsJobs(state *wire.State, submitter string) (jobs []PsJob) {
	for _, job := range state.Jobs {
		jobs = append(jobs, PsJob{Job: job})
	}
	place := map[string]int{}
	for _, job := range state.Queued {
		queued := PsJob{Job: job}
		if len(job.Gates) == 0 {
			place[job.DeviceID]++
			queued.QueuePlace = place[job.DeviceID]
		}
		if start, ok := state.ExpectedStarts[job.ID]; ok {
			queued.ExpectedStart = &start
		}
		jobs = append(jobs, queued)
	}
	return slices.DeleteFunc(jobs, func(j PsJob) bool { return submitter != "" && j.Submitter != submitter })
}

// Named removes the jobs with another name from a list, unless name is "".
func Named(jobs []PsJob, name string) []PsJob {
	return slices.DeleteFunc(jobs, func(j PsJob) bool { return name != "" && j.Name != name })
}

// PsJob is a job with its position, from 1, among the queued jobs for the same
// device; 0 if it is not queued, or waits at a gate.
type PsJob struct {
	wire.Job
	QueuePlace    int                 `json:"queue_place,omitempty"`
	ExpectedStart *wire.ExpectedStart `json:"expected_start,omitempty"` // only while it is queued
}

// start returns when the job has started, or when and after which other job it is expected to start.
func (j PsJob) start(now time.Time) string {
	if e := j.ExpectedStart; e != nil && e.Latest != nil && e.Earliest != nil {
		text := "in " + human.Duration(e.Latest.Sub(*e.Earliest))
		if e.After != "" {
			text += ", after " + e.After
		}
		return text
	}
	return human.FirstOf(AfterText(&j.Job), human.Ago(j.StartedAt, now))
}

func (j PsJob) StateAt(now time.Time) string {
	switch {
	case isArrayRow(&j.Job):
		return j.Message
	case j.QueuePlace > 0:
		return fmt.Sprintf("queued (#%d)", j.QueuePlace)
	case j.Idle != nil:
		return "idle for " + human.Age(int64(now.Sub(j.Idle.Since)/time.Second))
	}
	return j.State
}

func PsListing(now time.Time) table.Listing[PsJob] {
	// In place of two columns: for how long a job has run, or when it starts.
	both := &table.Column[PsJob]{Heading: "TIME", Cell: func(j PsJob) string {
		start, _, _ := strings.Cut(j.start(now), ", ")
		return human.FirstOf(RunDuration(&j.Job, now), start)
	}}
	return table.Listing[PsJob]{
		Name:  func(j PsJob) string { return j.ID },
		State: func(j PsJob) string { return j.State },
		Short: func(j PsJob) (map[string]string, string) {
			start, after, _ := strings.Cut(j.start(now), ", ")
			cells := map[string]string{"START": start, "SUBMITTER": shortSubmitter(&j.Job)}
			if isArrayRow(&j.Job) {
				cells["STATE"] = shortArrayState(&j.Job)
				return cells, ""
			}
			return cells, holdBelow(&j.Job, after)
		},
		Columns: []table.Column[PsJob]{
			{Heading: "JOB", In: table.AllTables, Cell: func(j PsJob) string { return j.ID }},
			{Heading: "NAME", In: table.AllTables, Optional: true, Cell: func(j PsJob) string { return j.Name }},
			{Heading: "DEVICE", In: table.NarrowOnly, Cell: func(j PsJob) string { return ShortDevices(&j.Job) }},
			{Heading: "DEVICE", In: table.WideOnly, Cell: func(j PsJob) string { return Ranges(j.DeviceID) }},
			{Heading: "STATE", In: table.AllTables, Cell: func(j PsJob) string { return j.StateAt(now) }},
			{Heading: "START", In: table.AllTables, Spare: true, Instead: both, Cell: func(j PsJob) string { return j.start(now) }},
			{Heading: "SUBMITTER", In: table.AllTables, Cell: func(j PsJob) string { return j.Submitter }},
			{Heading: "KIND", In: table.WideOnly, Cell: func(j PsJob) string { return human.WithNote(j.Kind, j.Reason) }},
			{Heading: "SUBMITTED", In: table.WideOnly, Cell: func(j PsJob) string { return human.Ago(&j.SubmittedAt, now) }},
			{Heading: "PRIORITY", In: table.WideOnly, Cell: func(j PsJob) string { return strconv.Itoa(j.Priority) }},
			{Heading: "SELECTOR", In: table.WideOnly, Cell: func(j PsJob) string { return j.Selector }},
			{Heading: "HOLD", In: table.WideOnly, Cell: func(j PsJob) string { return j.Hold }},
			{Heading: "DURATION", In: table.AllTables, Spare: true, Cell: func(j PsJob) string { return RunDuration(&j.Job, now) }},
			{Heading: "COMMAND", In: table.NarrowOnly, Cell: func(j PsJob) string { return commandText(&j.Job) }},
			{Heading: "COMMAND", In: table.WideOnly, Cell: func(j PsJob) string { return human.WholeCommand(j.Command) }},
		},
	}
}
