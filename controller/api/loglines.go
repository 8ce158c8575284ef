package api

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"rcd/controller/api/audit"
	"rcd/controller/api/eventlog"
	"rcd/controller/api/journal"
	"rcd/controller/api/logtext"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/raftnode/inspect"
	"rcd/wire"
)

// LogFilter selects commands of the log. Empty fields select all.
type LogFilter struct {
	Job    uint64
	Device string // ID
	Host   string
	Kind   string    // of the command, such as job.kill, its first part, such as job, or an operation; see ParseKind
	After  time.Time // by the clock of the leader

	NoRoutine   bool // omit the lines that are routine, see wire.RaftEntry
	NoTransfers bool // omit the steps of transfers, the prunes that follow them in a full history, and uptime records
	NoLabels    bool // omit routine label updates
}

// ParseJob sets Job to the number in a job ID, or to 0 for "".
func (f *LogFilter) ParseJob(id string) error {
	number, ok := model.ParseJobID(id)
	if f.Job = number; !ok && id != "" {
		return badRequest("no such job %q; use the complete ID of a job, such as j-7", id)
	}
	return nil
}

// ParseSince reads the start of a list: an index, which it returns, or a duration before now or a time
// in RFC 3339, which it stores in After.
func (f *LogFilter) ParseSince(text string, now time.Time) (index uint64, err error) {
	const bits = 63 // the other numbers would overflow when added
	if index, err := strconv.ParseUint(text, 10, bits); err == nil {
		return index, nil
	}
	f.After, err = parseSince(text, now)
	return 0, err
}

// about reports whether the filter selects by job, device or host.
func (f LogFilter) about() bool { return f.Job != 0 || f.Device != "" || f.Host != "" }

// isJob reports whether an ID is that of the job.
func (f LogFilter) isJob(id string) bool {
	number, ok := model.ParseJobID(id)
	return ok && number == f.Job
}

// event reports whether an event is about the job, device or host.
func (f LogFilter) event(e journal.Event) bool {
	return f.isJob(e.Job) || slices.Contains(e.Devices, f.Device) || f.Host != "" && e.Host == f.Host
}

// names reports whether a command names the job, device or host.
func (f LogFilter) names(line journal.Line) bool {
	return slices.ContainsFunc(line.Jobs, f.isJob) || slices.Contains(line.Devices, f.Device) || slices.Contains(line.Hosts, f.Host)
}

// query selects at least the entries of a range in which the filter selects a line.
func (f LogFilter) query(first, last uint64) journal.Query {
	q := journal.Query{First: first, Last: last, SinceMS: logtext.UnixMS(f.After)}
	if f.Job != 0 {
		q.Words = append(q.Words, journal.Value(model.JobID(f.Job)))
	}
	for _, name := range []string{f.Device, f.Host} {
		if name != "" {
			q.Words = append(q.Words, journal.Value(name))
		}
	}
	if !f.about() {
		q.Words = f.kindWords()
	}
	if name := fmt.Sprint(q.Words); f.After.IsZero() && len(name) <= 2*logtext.MaxSummary {
		q.Name = name
	}
	return q
}

// maxEffects is the number of effects of a command after which those on jobs are only counted, except on
// the job of the filter. One command can change all members of an array.
const maxEffects = 100

// LogLines returns the selected commands of a log entry, without secrets, and what they changed as far
// as events and decisions contain it.
func LogLines(entry inspect.Entry, events *eventlog.Log, decisions *audit.Decisions, f LogFilter) []wire.RaftEntry {
	if entry.Appended.Before(f.After) {
		return nil
	}
	lines, _ := f.lines(logtext.Recent(entry, events, decisions, nil))
	return lines
}

// lines returns the selected commands of an entry with their effects, and the number that only NoTransfers or NoLabels omits.
func (f LogFilter) lines(entry *journal.Entry) (selected []wire.RaftEntry, hidden int) {
	for i, printed := range entry.Lines {
		repeat := isRepeat(entry, i)
		if repeat && printed.Decision != wire.DecisionRepeated && !hasEffects(entry, i) {
			printed.Text, printed.Routine = printed.Text+" (repeat of an earlier report; nothing changed)", true
		}
		if printed.Routine && f.NoRoutine {
			continue
		}
		line := wire.RaftEntry{
			Index: entry.Index, Term: entry.Term, Time: entry.Time, Position: i, Committed: !entry.Uncommitted,
			Kind: printed.Kind, Summary: logtext.PublicSummary(printed.Summary), Decision: printed.Decision, Text: printed.Text, Routine: printed.Routine,
			Headline: printed.Headline.Of(printed.Text), Repeat: repeat,
		}
		wanted := !f.about() || f.names(printed)
		ofKind, omitted := f.selectsCommand(line), 0
		for _, e := range entry.Events {
			if min(e.Command, len(entry.Lines)-1) != i {
				continue
			}
			if len(line.Effects) >= maxEffects && e.OfJobs && !f.isJob(e.Job) {
				omitted++
			} else if e.Text != "" {
				if e.End != nil {
					end := wire.LoggedEnd(*e.End)
					end.JobID, end.Effect = e.Job, len(line.Effects)
					line.Ends = append(line.Ends, end)
				}
				text := cmp.Or(e.Long, e.Text)
				line.Effects = append(line.Effects, text)
				line.EffectHeadlines = append(line.EffectHeadlines, e.Headline.Of(text))
			}
			wanted = wanted || f.event(e)
			ofKind = ofKind || f.selectsEffect(e)
		}
		if omitted > 0 {
			more := fmt.Sprintf("and %d more", omitted)
			line.Effects = append(line.Effects, more)
			line.EffectHeadlines = append(line.EffectHeadlines, more)
		}
		if printed.Headline == 0 { // an older version has written the entry
			line.EffectHeadlines = nil
		}
		onlyPrunes := printed.Routine && printed.Kind == command.KindJobPrune.String()
		onlyLabels := printed.Routine && printed.Kind == command.KindLabelsReplace.String()
		onlyUptime := printed.Routine && printed.Kind == command.KindClockSet.String()
		switch {
		case !wanted || !ofKind:
		case f.NoTransfers && (printed.Transfer || onlyPrunes || onlyUptime), f.NoLabels && onlyLabels:
			hidden++
		default:
			selected = append(selected, line)
		}
	}
	return selected, hidden
}

// isRepeat returns wire.RaftEntry.Repeat for the command at position in entry. It uses only journal
// fields that every version records, so it also works for old entries.
func isRepeat(entry *journal.Entry, position int) bool {
	line := entry.Lines[position]
	if line.Decision == wire.DecisionRepeated {
		return true
	}
	started := line.Kind == command.KindJobStart.String() && line.Decision == wire.DecisionAccepted
	ended := line.Kind == command.KindJobFinish.String() && line.Decision == string(command.AlreadyEnded)
	if entry.EffectsUnknown || (!started && !ended) {
		return false
	}
	return !slices.ContainsFunc(entry.Events, func(e journal.Event) bool { return e.Command == position && slices.Contains(line.Jobs, e.Job) })
}

// hasEffects reports whether any effect is listed under the command at a position.
func hasEffects(entry *journal.Entry, position int) bool {
	return slices.ContainsFunc(entry.Events, func(e journal.Event) bool { return min(e.Command, len(entry.Lines)-1) == position && e.Text != "" })
}

// parseLogFilter reads the filter of a request, and the index at which the list starts.
func parseLogFilter(q *query) (f LogFilter, start uint64, err error) {
	f = LogFilter{Device: q.Get("device"), Host: q.Get("host"), NoRoutine: !q.bool("routine", true)}
	f.NoTransfers = !q.bool("transfers", true)
	f.NoLabels = !q.bool("labels", true)
	start, err = f.ParseSince(q.Get("since"), time.Now())
	if next := q.int("index", 0, math.MaxInt64, 0); next > 0 {
		start = uint64(next)
	}
	return f, start, cmp.Or(q.err, err, f.ParseJob(q.Get("job")), f.ParseKind(q.Get("kind")))
}
