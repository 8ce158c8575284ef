package describe

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

const preemptible = "preemptible"

// victimText describes when and for which job a job is stopped, or returns "" for nil.
func victimText(p *wire.Preemption, now time.Time) string {
	switch {
	case p == nil:
		return ""
	case p.For == "":
		return "being preempted"
	case p.SignalAt == nil || !p.SignalAt.After(now):
		return "being preempted for " + p.For
	}
	return "to be preempted for " + p.For + " in " + human.Duration(p.SignalAt.Sub(now))
}

// preemptionClause continues the sentence about a job that has devices.
func preemptionClause(job *wire.Job) string {
	switch p := job.Preemption; {
	case p != nil && p.SignalAt != nil:
		return "; it is to be preempted for " + p.For + " at " + human.LocalTime(*p.SignalAt) + ", and then returns to the queue"
	case p != nil:
		return "; it is " + victimText(p, time.Time{}) + ", and then returns to the queue"
	case job.Preemptible:
		return "; it is preemptible"
	}
	return ""
}

// returnNotes returns what a table adds to the state of a job that has not ended.
func returnNotes(r *wire.JobRow, now time.Time) (notes []string) {
	if r.NoContact {
		notes = append(notes, "host without contact") // scripts read this column
	}
	if r.UnopenedGPU != nil {
		notes = append(notes, "GPU not opened")
	}
	switch {
	case len(r.Claim) > 0:
		notes = append(notes, "gets "+ShortDevices(&wire.Job{DeviceID: strings.Join(r.Claim, ",")}))
	case r.Preemption != nil:
		notes = append(notes, victimText(r.Preemption, now))
	case r.Preemptions > 0:
		notes = append(notes, fmt.Sprintf("preempted %dx", r.Preemptions))
	case r.Preemptible:
		notes = append(notes, preemptible)
	}
	if r.AtMax {
		notes = append(notes, "at hard limit")
	}
	if r.BoundTo != "" {
		notes = append(notes, "bound to "+r.BoundTo)
	} else if r.FetchFrom != "" {
		notes = append(notes, "files on "+r.FetchFrom)
	}
	if r.Requeues > 0 {
		notes = append(notes, fmt.Sprintf("requeued %dx", r.Requeues))
	} else if r.Requeue {
		notes = append(notes, "with --requeue")
	}
	return notes
}

// withNotes adds notes to a state, which may already have one.
func withNotes(state string, notes []string) string {
	if open, found := strings.CutSuffix(state, ")"); found && len(notes) > 0 {
		return open + ", " + strings.Join(notes, ", ") + ")"
	}
	return human.WithNote(state, strings.Join(notes, ", "))
}

// shortState is withNotes for a narrow table: it returns the cell, and the text for below the row. A cluster
// can be full of background work, so a job that only runs as such needs no second line.
func shortState(state string, notes []string) (cell, below string) {
	if state == model.JobRunning.String() && slices.Equal(notes, []string{preemptible}) {
		return preemptible, ""
	}
	return state, strings.Join(notes, ", ")
}

// joinNotes joins the texts that are not empty.
func joinNotes(notes ...string) string {
	return strings.Join(slices.DeleteFunc(notes, func(note string) bool { return note == "" }), "; ")
}

// claimantsFirst moves the jobs with a claim to the beginning of the queue, because they start next.
func claimantsFirst(rows []*wire.JobRow) {
	last := func(r *wire.JobRow) int {
		if len(r.Claim) == 0 {
			return 1
		}
		return 0
	}
	queued := slices.IndexFunc(rows, func(r *wire.JobRow) bool { return r.State == "" })
	if queued >= 0 && slices.ContainsFunc(rows[queued:], func(r *wire.JobRow) bool { return len(r.Claim) > 0 }) {
		slices.SortStableFunc(rows[queued:], func(a, b *wire.JobRow) int { return last(a) - last(b) })
	}
}

// preemptibleText returns the detail of a job with --preemptible, or "".
func preemptibleText(job *wire.Job, now time.Time) string {
	if !job.Preemptible {
		return ""
	}
	return joinNotes("yes", timesText("preempted", job.Preemptions), victimText(job.Preemption, now))
}

// requeueText returns the detail of a job that has --requeue or was requeued, or "".
func requeueText(job *wire.Job) string {
	when := ""
	if job.Requeue {
		when = "at its time limit"
	}
	return joinNotes(when, timesText("requeued", job.Requeues))
}

func retriesText(job *wire.Job) string {
	if job.Retries == 0 {
		return ""
	}
	return fmt.Sprintf("up to %d, if its host or device fails", job.Retries)
}

func timesText(verb string, n int) string {
	if n == 0 {
		return ""
	}
	return verb + " " + textfmt.Count(n, "time")
}

// claimNote describes the background work and the claim on a device, or returns "".
func claimNote(d *wire.DeviceView) string {
	switch {
	case d.ClaimedFor != "" && d.Preemption != nil && d.Preemption.SignalAt == nil:
		return "being preempted for " + d.ClaimedFor
	case d.ClaimedFor != "" && d.Preemption != nil:
		return "to be preempted for " + d.ClaimedFor
	case d.ClaimedFor != "":
		return "kept for " + d.ClaimedFor
	case d.BlockedBy != "":
		return "waits for the job on " + d.BlockedBy
	case d.AwaitsRanks:
		return "free within seconds"
	case d.Preemptible:
		return preemptible
	}
	return ""
}

// claimText is claimNote as a line of the details of a device.
func claimText(d *wire.DeviceView, now time.Time) string {
	switch {
	case d.Preemption != nil:
		return "its job is " + victimText(d.Preemption, now)
	case d.ClaimedFor != "":
		return "kept for " + d.ClaimedFor + ", which starts when all of its devices are free"
	case d.BlockedBy != "":
		return "the parts of its GPU have changed, so it waits for the job on " + d.BlockedBy
	case d.Preemptible:
		return "its job is preemptible: it is stopped when an ordinary job needs the device"
	}
	return ""
}
