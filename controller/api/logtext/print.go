package logtext

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"rcd/controller/api/audit"
	"rcd/controller/api/eventlog"
	"rcd/controller/api/journal"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/raftnode/inspect"
	"rcd/wire"
)

// Entry formats everything that rc raft log, rc why and rc audit show for a Raft log entry,
// omitting secrets. records are the events that the entry caused. decisions tells which commands
// were accepted, and must be nil unless the entry contains commands and has been applied. table is
// the cluster state; if it is nil, the data for rc audit (each line's Change field) is not set.
func Entry(entry inspect.Entry, records []*eventlog.Record, decisions *audit.Decisions, table *fsm.View) *journal.Entry {
	return new(Printer).Print(entry, nil, records, decisions, table)
}

// Printer converts Raft log entries to readable journal entries. It reuses its buffers, because
// every controller formats every command that it applies.
type Printer struct {
	lines []logLine
	own   [][]*eventlog.Record // the events that each line's command caused
	out   journal.Entry
}

// Print is like Entry, but its result is valid only until the next call. known is the decoded
// entry, or nil if the caller has not decoded it.
func (p *Printer) Print(entry inspect.Entry, known *Decoded, records []*eventlog.Record, decisions *audit.Decisions, table *fsm.View) *journal.Entry {
	p.lines = entryLines(p.lines[:0], entry, known)
	lines, out := p.lines, &p.out
	*out = journal.Entry{Index: entry.Index, Lines: resized(out.Lines, len(lines)), Events: out.Events[:0]}
	addEvents(out, records)
	out.Term, out.Uncommitted = entry.Term, entry.Uncommitted
	out.Time, out.AppendedMS = lines[0].Time, UnixMS(entry.Appended)
	p.own = resized(p.own, len(lines))
	own := p.own
	for i := range own {
		own[i] = own[i][:0]
	}
	for _, r := range records {
		if r.Command >= 0 {
			i := min(r.Command, len(lines)-1)
			own[i] = append(own[i], r)
		}
	}
	for i, line := range lines {
		if decisions != nil && line.Decision == "" {
			line.Decision = audit.About(decisions, entry.Index, i)
		}
		printed := &out.Lines[i]
		*printed = journal.Line{Kind: line.Kind, Summary: line.Summary, Decision: line.Decision}
		text, routine := line.inWords(own[i])
		printed.Text, printed.Headline = text.String(), journal.Prefix(len(text.Headline))
		printed.Routine = routine
		addNames(printed, reflect.ValueOf(line.cmd.Body))
		if onlyTransfers(own[i]) {
			printed.Transfer, printed.Routine = true, true
		}
		if table == nil || line.cmd.Caller == (command.Caller{}) {
			continue
		}
		printed.Change = line.change(table, own[i])
		if words := requestWords[line.cmd.Kind]; words != "" && line.Decision == wire.DecisionAccepted {
			printed.Requester = words + cmp.Or(printed.Change.Who, "a token with the role "+printed.Change.Role)
		}
	}
	clear(lines) // the commands can contain secrets
	return out
}

// onlyTransfers reports whether records, the events that a command caused, describe only the normal
// progress of file transfer jobs (the helper jobs behind rc cp, rc ssh and rc forward). It ignores
// events that concern no job and add nothing to the command's description.
func onlyTransfers(records []*eventlog.Record) bool {
	isStep := func(r *eventlog.Record) bool {
		return r.Transfer && r.State != model.JobFailed.String() && r.State != model.JobLost.String()
	}
	isOther := func(r *eventlog.Record) bool { return !isStep(r) && (r.OfJobs() || notable(r)) }
	return slices.ContainsFunc(records, isStep) && !slices.ContainsFunc(records, isOther)
}

// resized returns a slice of length n that reuses s if possible. It does not clear the elements.
func resized[T any](s []T, n int) []T { return slices.Grow(s[:0], n)[:n] }

// Recent formats a Raft log entry like Entry. It includes the entry's events and whether
// its commands were accepted, if that information is still in memory.
func Recent(entry inspect.Entry, events *eventlog.Log, decisions *audit.Decisions, table *fsm.View) *journal.Entry {
	if entry.Uncommitted || entry.Kind != inspect.Command || entry.Index > LastApplied(events, decisions) {
		return Entry(entry, nil, nil, table)
	}
	return Entry(entry, eventlog.OfEntry(eventlog.All(events), entry.Index), decisions, table)
}

// LastApplied returns the highest Raft log index that has been recorded in both events and
// decisions (which says whether each command was accepted). The two are not updated atomically. An
// entry that is in only one of them would be shown wrongly: for example, an accepted job start
// without its event looks like a duplicate report that had no effect.
func LastApplied(events *eventlog.Log, decisions *audit.Decisions) uint64 {
	return min(audit.LastApplied(decisions), eventlog.LastApplied(events))
}

// UnixMS returns at as Unix milliseconds, or 0 for the zero time.
func UnixMS(at time.Time) int64 { return max(at.UnixMilli(), 0) }

// printedKinds maps the state machine's event kinds to the coarser kinds that are stored in the
// journal. It lists only the kinds that log filters and rc why need to recognize.
var printedKinds = map[command.EventKind]journal.EventKind{
	command.EventJobQueued:        journal.Queued,
	command.EventJobPlaced:        journal.Placed,
	command.EventJobEnded:         journal.Ended,
	command.EventDeviceRecovered:  journal.Recovered,
	command.EventJobAdopted:       journal.DeviceChanged,
	command.EventDeviceState:      journal.DeviceChanged,
	command.EventRecoveryWithheld: journal.DeviceChanged,
	command.EventHostDrained:      journal.HostChanged,
	command.EventHostUndrained:    journal.HostChanged,
	command.EventAgentRegistered:  journal.HostChanged,
	command.EventResults:          journal.Results,
	command.EventGeneration:       journal.Generation,
}

// Events returns a journal entry that describes the events of a Raft log entry, but not the
// commands that caused them.
func Events(index uint64, records []*eventlog.Record) *journal.Entry {
	out := &journal.Entry{Index: index}
	addEvents(out, records)
	return out
}

func addEvents(out *journal.Entry, records []*eventlog.Record) {
	for _, r := range records {
		e := BareEvent(r)
		text := r.Text()
		e.Text, e.OfJobs = text.String(), r.OfJobs()
		if len(e.Devices) > 1 {
			text = r.Effect()
			e.Long = text.String()
		}
		e.Headline = journal.Prefix(len(text.Headline))
		out.Events, out.AtMS = append(out.Events, e), r.AtMS
	}
}

// BareEvent converts r to a journal event that has the fields that filters need, but no text.
func BareEvent(r *eventlog.Record) journal.Event {
	e := journal.Event{Kind: printedKinds[r.Kind], Host: r.Host, Command: r.Command, End: (*journal.End)(r.Result)}
	if r.Job != 0 {
		e.Job = model.JobID(r.Job)
	}
	if r.Device != "" {
		e.Devices = r.Devices()
	}
	return e
}

// addNames adds to line every job, device and host that the command body v mentions.
func addNames(line *journal.Line, v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		addNames(line, v.Elem())
	case reflect.Slice:
		if kind := v.Type().Elem().Kind(); kind == reflect.Struct || kind == reflect.Pointer {
			for i := range v.Len() {
				addNames(line, v.Index(i))
			}
		}
	case reflect.Struct:
		fields := fieldsOf(v.Type())
		for i := range fields {
			field := &fields[i]
			if !field.mayName {
				continue
			}
			value := v.Field(i)
			switch field.Name {
			case "Job", "Hold":
				if value.CanUint() && value.Uint() != 0 {
					line.Jobs = append(line.Jobs, model.JobID(value.Uint()))
				}
			case "Device", "Pinned":
				host, _ := model.SplitDeviceID(value.String())
				line.Devices, line.Hosts = withName(line.Devices, value.String()), withName(line.Hosts, host)
			case "Host":
				line.Hosts = withName(line.Hosts, value.String())
			default:
				addNames(line, value)
			}
		}
	}
}

// withName appends name unless it is empty, already present or too long. A rejected command can
// contain a name of any length.
func withName(names []string, name string) []string {
	if name == "" || len(name) > MaxSummary || slices.Contains(names, name) {
		return names
	}
	return append(names, name)
}

// printedField holds what the log formatter needs to know about one struct field of a command.
type printedField struct {
	Name      string
	Anonymous bool
	label     string // Name in snake case, such as max_runtime_s for MaxRuntimeS
	public    bool   // all users may see the value; see publicFields
	mayName   bool   // may contain a job, device or host, so addNames must inspect it
}

// printedFields caches the results of fieldsOf, because every controller formats every command.
var printedFields sync.Map

func fieldsOf(t reflect.Type) []printedField {
	if known, ok := printedFields.Load(t); ok {
		return known.([]printedField)
	}
	var fields []printedField
	for f := range t.Fields() {
		inner := f.Type
		for inner.Kind() == reflect.Slice || inner.Kind() == reflect.Pointer {
			inner = inner.Elem()
		}
		fields = append(fields, printedField{
			Name: f.Name, Anonymous: f.Anonymous, label: strings.ToLower(wordStart.ReplaceAllString(f.Name, "${1}_${2}")),
			mayName: inner.Kind() == reflect.Struct || slices.Contains([]string{"Job", "Hold", "Device", "Pinned", "Host"}, f.Name),
			public:  isPublic(t, f.Name),
		})
	}
	printedFields.Store(t, fields)
	return fields
}

// requestWords lists the commands whose events do not say who requested them. rc why appends the
// phrase and the requester's name to the event's text, as in "(cleared by ann)".
var requestWords = map[command.Kind]string{
	command.KindJobChange:   "changed by ",
	command.KindDeviceClear: "cleared by ", command.KindDeviceFault: "reported by ", command.KindHostDrain: "requested by ", command.KindLeaseExtend: "extended by ",
}
