package api

import (
	"context"
	"iter"
	"slices"
	"strings"

	"rcd/controller/api/auth"
	"rcd/controller/api/eventlog"
	"rcd/controller/api/journal"
	"rcd/controller/api/logtext"
	"rcd/internal/text/oldtext"
	"rcd/model"
	"rcd/wire"
)

// addSteps stores in out the history that rc why shows for the job or device that the filter
// selects. It adds the last n changes (steps) that this controller knows of, and any gaps in that
// history.
func (s *server) addSteps(ctx context.Context, v *view, out *wire.Why, about LogFilter, n int) error {
	walk, _ := s.newLogWalk() // ignore Raft log errors: the history is built from events
	end, _ := eventlog.End(s.backend.Events())
	out.Steps, out.From = []wire.WhyStep{}, nil
	for entry := range walk.entries(ctx, about.historyQuery(end.Index), s.fromEvents(about)) {
		if text := about.stepText(entry); text != "" && !about.repeatsSave(entry, text, out.Steps) {
			if len(out.Steps) == n {
				out.From = new(out.Steps[n-1].Time)
				break
			}
			out.Steps = append(out.Steps, wire.WhyStep{Index: entry.Index, Time: wireTime(entry.AtMS), Text: text})
		}
		if slices.ContainsFunc(entry.Events, about.submits) {
			break
		}
		if out.From == nil && slices.ContainsFunc(entry.Events, beginsGeneration) {
			out.From = new(wireTime(entry.AtMS)) // the cluster was restored here, so earlier history may be lost
		}
	}
	slices.Reverse(out.Steps)
	out.Gaps = walk.gaps
	for _, gap := range out.Gaps {
		until := v.now.UTC()
		if gap.Until != nil {
			until = *gap.Until
		}
		if out.From == nil || out.From.Before(until) {
			out.From = &until
		}
	}
	out.Complete = out.From == nil
	return walk.err
}

// repeatsSave reports whether a log entry only records that the job's results were stored, with the
// same text as a later step in the job's history. rc why omits such entries, because a training job
// that saves regularly would otherwise fill the list.
func (f LogFilter) repeatsSave(entry *journal.Entry, text string, later []wire.WhyStep) bool {
	isOther := func(e journal.Event) bool { return f.explains(e) && e.Kind != journal.Results }
	if slices.ContainsFunc(entry.Events, isOther) {
		return false
	}
	return slices.ContainsFunc(later, func(step wire.WhyStep) bool { return step.Text == text })
}

// historyQuery returns a journal query for the history of f's job or device, newest first, starting
// at the Raft log index last.
func (f LogFilter) historyQuery(last uint64) journal.Query {
	q := f.query(1, last)
	q.Backward, q.Name = true, "history "+q.Name
	q.Words = append(q.Words, journal.EventOf(journal.Generation))
	if host, _ := model.SplitDeviceID(f.Device); host != "" {
		q.Words = append(q.Words, journal.HostEvent(host))
	}
	q.Match = func(entry *journal.Entry) bool { return slices.ContainsFunc(entry.Events, f.inHistory) }
	return q
}

// fromEvents returns a function that searches the events in memory for the history of a job or
// device.
func (s *server) fromEvents(about LogFilter) spanSource {
	records, known := eventlog.All(s.backend.Events()), eventlog.Known(s.backend.Events())
	return func(q journal.Query) iter.Seq[journal.Span] {
		return func(yield func(journal.Span) bool) {
			rest := journal.Span{First: max(q.First, known), Last: q.Last}
			for _, r := range slices.Backward(records) {
				index := r.ID.Index
				if index > rest.Last || index < q.First {
					continue
				}
				rest.FirstMS = r.AtMS
				if !about.inHistory(logtext.BareEvent(r)) {
					continue
				}
				entry := s.printStep(index, eventlog.OfEntry(records, index))
				if !yield(journal.Span{First: index, Last: rest.Last, FirstMS: r.AtMS, Entry: entry}) {
					return
				}
				rest.Last = index - 1
			}
			if rest.First <= rest.Last {
				yield(rest)
			}
		}
	}
}

// printStep formats an applied Raft log entry. If the log no longer contains the entry, the result
// describes its events but not the commands that caused them.
func (s *server) printStep(index uint64, records []*eventlog.Record) *journal.Entry {
	page, err := s.backend.RaftLog(index, 1)
	if err != nil || len(page.Entries) == 0 || page.Entries[0].Index != index {
		return logtext.Events(index, records)
	}
	return logtext.Entry(page.Entries[0], records, s.backend.Decisions(), auth.Table(s.Access))
}

func beginsGeneration(e journal.Event) bool { return e.Kind == journal.Generation }

// submits reports whether e is the submission of the filter's job, which is its first event.
func (f LogFilter) submits(e journal.Event) bool { return e.Kind == journal.Queued && f.isJob(e.Job) }

// inHistory reports whether addSteps needs the log entry with the event e: e concerns the filter's
// job or device, or marks a restore or recovery of the cluster.
func (f LogFilter) inHistory(e journal.Event) bool { return f.explains(e) || beginsGeneration(e) }

// explains reports whether e is a step in the history of the filter's job or device.
func (f LogFilter) explains(e journal.Event) bool {
	if f.Job != 0 {
		return f.isJob(e.Job)
	}
	switch e.Kind {
	case journal.HostChanged:
		host, _ := model.SplitDeviceID(f.Device)
		return e.Host == host
	case journal.Placed, journal.Ended, journal.Recovered, journal.DeviceChanged:
		return f.event(e)
	}
	return false
}

// stepText returns one line of rc why's history: what a log entry changed about f's job or device,
// and who requested the change. It returns "" if the entry is irrelevant.
func (f LogFilter) stepText(entry *journal.Entry) string {
	var texts, by []string
	commands := map[int]bool{}
	for _, e := range entry.Events {
		if !f.explains(e) && !f.freedBy(e, entry.Events) {
			continue
		}
		if f.Job == 0 && ofTransfer(entry, e) {
			continue
		}
		commands[e.Command] = true
		if e.Kind == journal.Ended {
			e.Text = startFailureWords.Replace(e.Text)
		}
		if e.Kind == journal.Results && e.Job == model.JobID(f.Job) {
			e.Text = oldtext.ResultsStep(e.Text, e.Job, e.Host)
		}
		if e.Text != "" {
			texts = append(texts, e.Text)
		}
	}
	for i, line := range entry.Lines {
		if line.Requester != "" && (commands[i] || f.names(line)) {
			by = append(by, line.Requester)
		}
	}
	if len(texts) > 0 && len(by) > 0 {
		texts[len(texts)-1] += " (" + strings.Join(by, ", ") + ")"
	}
	return strings.Join(texts, "; ")
}

// ofTransfer reports whether an event is a routine step of a file transfer job, or of a connection
// for rc ssh or rc forward. Such events are omitted from a device's history, which the connections
// would otherwise flood.
func ofTransfer(entry *journal.Entry, e journal.Event) bool {
	position := min(e.Command, len(entry.Lines)-1)
	return position >= 0 && entry.Lines[position].Transfer
}

// freedBy reports whether e is the end of another job that freed a device for f's job. events are
// all events of the same log entry, which must include that assignment.
func (f LogFilter) freedBy(e journal.Event, events []journal.Event) bool {
	return f.Job != 0 && e.Kind == journal.Ended && e.Host != "" && slices.ContainsFunc(events, func(placed journal.Event) bool {
		return placed.Kind == journal.Placed && f.isJob(placed.Job) &&
			slices.ContainsFunc(placed.Devices, func(id string) bool { return slices.Contains(e.Devices, id) })
	})
}
