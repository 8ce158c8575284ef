package describe

import (
	"fmt"
	"io"
	"strings"
	"time"
	"unicode/utf8"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// PrintExplanation prints everything except for the list of all matching devices. e must have Availability.
func PrintExplanation(w io.Writer, e *wire.Explain) error {
	var n wire.DeviceCounts
	for _, id := range e.Matching {
		n.Add(e.Availability[id])
	}
	free := strings.Join(append([]string{fmt.Sprintf("%d/%d", n.Of(wire.DeviceFree), n.Total)}, n.Unavailable()...), ", ")
	table.PrintWrapped(w, "free: ", free)
	if len(e.Parts) > 0 {
		table.PrintWrapped(w, "excluded: ", textfmt.Count(len(e.Parts), "GPU part")+", which only jobs with --vram can use")
	}
	if _, err := fmt.Fprintf(w, "queue depth: %d\n", e.QueueDepth); err != nil {
		return err
	}
	if e.MaxRuntimeSeconds > 0 {
		_, _ = fmt.Fprintf(w, "time limit: %s is allowed on %d of %s\n",
			human.Duration(time.Duration(e.MaxRuntimeSeconds)*time.Second), len(e.Tolerating), textfmt.Count(len(e.Matching), "device"))
	}
	explainDevices(w, e)
	table.PrintWrapped(w, "expected start: ", wouldStart(e))
	for _, r := range e.Reasons {
		table.PrintWrapped(w, "reason: ", waitText(r))
	}
	return nil
}

func explainDevices(w io.Writer, e *wire.Explain) {
	if len(e.Devices) == 0 {
		return
	}
	_, _ = fmt.Fprintln(w, "devices, soonest available first:")
	ids, stateWidth := make([]string, len(e.Devices)), 0
	for i, d := range e.Devices {
		ids[i], stateWidth = d.DeviceID, max(stateWidth, len(e.Availability[d.DeviceID].Text()))
	}
	rows := ByText(ids, func(i int) string {
		d := e.Devices[i]
		state := e.Availability[d.DeviceID].Text()
		return state + "\t" + human.Clean(human.FirstOf(strings.Join(withoutWord(state, deviceNotes(d)), "; "), "-"))
	})
	idWidth := 0
	for _, row := range rows {
		idWidth = max(idWidth, utf8.RuneCountInString(row[0]))
	}
	for _, row := range rows {
		state, notes, _ := strings.Cut(row[1], "\t")
		table.PrintWrapped(w, fmt.Sprintf("  %-*s  %-*s  ", idWidth, row[0], stateWidth, state), notes)
	}
	if e.MoreDevices > 0 {
		_, _ = fmt.Fprintf(w, "  and %d more\n", e.MoreDevices)
	}
}

// deviceNotes returns why a device is not available.
func deviceNotes(d wire.ExplainedDevice) (notes []string) {
	if d.Display {
		notes = append(notes, displayNote)
	}
	if d.JobID != "" {
		kind := model.KindJob
		if d.Reason != "" { // only a hold has one
			kind = model.KindHold
		}
		note := human.WithNote(textfmt.Owned(d.Holder, kind.String(), d.JobID), d.Reason)
		if d.Preemptible {
			note += " (" + preemptible + ")"
		}
		switch {
		case d.PastLimit:
			note += ", past its time limit"
		case d.LatestEnd != nil:
			note += ", until " + d.LatestEnd.UTC().Format(time.RFC3339)
		case d.State == "busy":
			note += ", no time limit"
		}
		notes = append(notes, note)
	}
	if d.ClaimedFor != "" {
		notes = append(notes, "kept for "+d.ClaimedFor)
	}
	if d.ReservedFor != "" {
		notes = append(notes, "reserved for "+d.ReservedFor)
	}
	if d.QuarantineReason != "" {
		notes = append(notes, human.WithNote(d.QuarantineReason, d.Detail))
	}
	if d.UsedOutside != "" {
		notes = append(notes, OutsideNote(d.UsedOutside, human.Whole))
	}
	if d.Suspect != "" {
		notes = append(notes, "may be faulty, so this job avoids it for up to 5 minutes: "+d.Suspect)
	}
	if d.Drain != nil {
		notes = append(notes, DrainNote(d.Drain, human.Whole))
	}
	if d.NotDeclared {
		notes = append(notes, "no longer declared by its host")
	}
	if d.ShortJobsOnly {
		notes = append(notes, "only for jobs with --max-runtime "+human.Duration(time.Duration(d.CeilingSeconds)*time.Second)+" or less")
	}
	if !d.Tolerates {
		notes = append(notes, "allows "+human.Duration(time.Duration(d.CeilingSeconds)*time.Second)+" at most")
	}
	return notes
}

func wouldStart(e *wire.Explain) string {
	switch {
	case len(e.Reasons) == 0:
		return "immediately"
	case e.ExpectedStart.Latest == nil:
		return "unknown. " + human.Clean(e.ExpectedStart.Note)
	}
	text := "by " + e.ExpectedStart.Latest.UTC().Format(time.RFC3339)
	if e.ExpectedStart.Earliest != nil {
		text += ", within " + human.About(e.ExpectedStart.Latest.Sub(*e.ExpectedStart.Earliest))
	}
	return text
}
