package api

import (
	"cmp"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"time"

	"rcd/api/internal/audit"
	"rcd/api/internal/eventlog"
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

	NoRoutine bool // omit the lines that are routine, see wire.RaftEntry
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

// event reports whether an event is about the job, device or host.
func (f LogFilter) event(r *eventlog.Record) bool {
	return f.Job != 0 && r.Job == f.Job || f.Device != "" && slices.Contains(r.Devices(), f.Device) || f.Host != "" && r.Host == f.Host
}

// names reports whether a command names the job, device or host.
func (f LogFilter) names(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Pointer, reflect.Interface:
		return !v.IsNil() && f.names(v.Elem())
	case reflect.Slice:
		for i := range v.Len() {
			if kind := v.Type().Elem().Kind(); (kind == reflect.Struct || kind == reflect.Pointer) && f.names(v.Index(i)) {
				return true
			}
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			switch field.Name {
			case "Job", "Hold":
				if f.Job != 0 && value.Uint() == f.Job {
					return true
				}
			case "Device", "Pinned":
				host, _ := model.SplitDeviceID(value.String())
				if f.Device != "" && value.String() == f.Device || f.Host != "" && host == f.Host {
					return true
				}
			case "Host":
				if f.Host != "" && value.String() == f.Host {
					return true
				}
			default:
				if f.names(value) {
					return true
				}
			}
		}
	}
	return false
}

// maxEffects is the number of effects of a command after which those on jobs are only counted, except on
// the job of the filter. One command can change all members of an array.
const maxEffects = 100

// LogLines returns the selected commands of a log entry, without secrets, and what they changed as far
// as events and decisions contain it.
func LogLines(entry inspect.Entry, events *EventLog, decisions *Decisions, f LogFilter) []wire.RaftEntry {
	if entry.Appended.Before(f.After) {
		return nil
	}
	var records []*eventlog.Record
	applied := !entry.Uncommitted && entry.Kind == inspect.Command && entry.Index <= audit.LastApplied(decisions)
	if applied {
		records = eventlog.OfEntry(eventlog.All(events), entry.Index)
	}
	if f.NoRoutine && onlyRoutine(entry, records) {
		return nil
	}
	lines := entryLines(entry)
	var selected []wire.RaftEntry
	for i, line := range lines {
		wanted := !f.about() || line.cmd.Body != nil && f.names(reflect.ValueOf(line.cmd.Body))
		if applied && line.Decision == "" {
			line.Decision = audit.About(decisions, entry.Index, line.Position)
		}
		ofKind, omitted := f.selectsCommand(line.RaftEntry), 0
		var own []*eventlog.Record
		for _, r := range records {
			if r.Command != i && (i < len(lines)-1 || r.Command < i) {
				continue
			}
			own = append(own, r)
			if len(line.Effects) >= maxEffects && r.OfJobs() && (f.Job == 0 || r.Job != f.Job) {
				omitted++
			} else if text := r.Effect(); text != "" {
				line.Effects = append(line.Effects, text)
			}
			wanted = wanted || f.event(r)
			ofKind = ofKind || f.selectsEffect(r)
		}
		if omitted > 0 {
			line.Effects = append(line.Effects, fmt.Sprintf("and %d more", omitted))
		}
		if !wanted || !ofKind {
			continue
		}
		if line.Text, line.Routine = line.inWords(own); !line.Routine || !f.NoRoutine {
			selected = append(selected, line.RaftEntry)
		}
	}
	return selected
}

// parseLogFilter reads the filter of a request, and the index at which the list starts.
func parseLogFilter(q *query) (f LogFilter, start uint64, err error) {
	f = LogFilter{Device: q.Get("device"), Host: q.Get("host"), NoRoutine: !q.bool("routine", true)}
	start, err = f.ParseSince(q.Get("since"), time.Now())
	if next := q.int("index", 0, math.MaxInt64, 0); next > 0 {
		start = uint64(next)
	}
	return f, start, cmp.Or(q.err, err, f.ParseJob(q.Get("job")), f.ParseKind(q.Get("kind")))
}
