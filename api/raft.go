package api

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"time"

	"rcd/api/internal/eventlog"
	"rcd/fsm/command"
	"rcd/internal/textfmt"
	"rcd/model"
	"rcd/raftnode/inspect"
	"rcd/wire"
)

// Limits of the log listing.
const (
	defaultEntries = 20
	maxEntries     = 1000

	// peersWithin limits the time to query all members, so that one without a response does not
	// hide the others.
	peersWithin = 2 * time.Second
)

// The raft routes show the state of this controller, also without a leader. They are never
// forwarded.

func (s *server) raftStatus(w http.ResponseWriter, r *http.Request, _ Identity) error {
	ctx, cancel := context.WithTimeout(r.Context(), requestDeadline)
	defer cancel()
	status := s.backend.RaftStatus(ctx)
	setDate(w, status.Now)
	return s.send(w, reply{status: http.StatusOK, body: status, index: status.FSMIndex, leader: status.Leader})
}

func (s *server) raftPeers(w http.ResponseWriter, r *http.Request, _ Identity) error {
	peers, err := s.peersOfMember(r.Context(), "no members to list")
	if err != nil {
		return err
	}
	return s.send(w, reply{status: http.StatusOK, body: wire.RaftPeers{Peers: peers}, leader: s.backend.Leader().ID})
}

func (s *server) raftLog(w http.ResponseWriter, r *http.Request, _ Identity) error {
	q := queryOf(r)
	n := int(q.int("n", 1, maxEntries, defaultEntries))
	filter, since, err := parseLogFilter(q)
	newest := q.bool("newest", false)
	if err = cmp.Or(err, q.err); err != nil {
		return err
	}
	walk, err := s.newLogWalk()
	if err != nil {
		return err
	}
	if walk.raft.Last == 0 {
		return s.notInCluster(r.Context(), "no log to show")
	}
	out := wire.RaftLog{
		Node: s.NodeID, Commit: walk.raft.Commit, First: walk.earliest(walk.raft.First), Last: walk.raft.Last,
		EffectsFrom: walk.earliest(eventlog.Known(s.backend.Events())), Entries: []wire.RaftEntry{},
	}
	if newest {
		walk.addNewest(r.Context(), &out, filter, since, n)
	} else {
		walk.addPage(r.Context(), &out, filter, since, n)
	}
	if walk.err != nil {
		return walk.err
	}
	out.Gaps = walk.gaps
	return s.send(w, reply{status: http.StatusOK, body: out, leader: s.backend.Leader().ID})
}

// notInCluster returns a refusal with the reason why this controller is not in a cluster.
func (s *server) notInCluster(ctx context.Context, lacks string) error {
	why := ""
	if status := s.backend.RaftStatus(ctx); status.Waiting != "" {
		why = ": " + status.Waiting
	} else if status.Halted != "" {
		why = ": " + status.Halted
	}
	return refuse(wire.CodeNotInCluster,
		"%s is not in a cluster and has %s%s; use another controller, or start the missing controllers", s.NodeID, lacks, why)
}

// Limits of one line of the log listing, in bytes.
const (
	maxSummary   = 400
	maxShownText = 200 // of one value
	maxShownID   = 12  // of an ID that only programs read
)

// logLine is a command of the log, or an entry without commands.
type logLine struct {
	wire.RaftEntry
	cmd command.Command // without a body if it is not known
}

// entryLines returns one line for each command of a Raft log entry, in order, or one line for an
// entry without commands. It omits possible secrets: of an environment, it shows only the number of
// variables.
func entryLines(entry inspect.Entry) []logLine {
	line := logLine{RaftEntry: wire.RaftEntry{Index: entry.Index, Term: entry.Term, Kind: string(entry.Kind), Committed: !entry.Uncommitted}}
	if len(entry.Members) > 0 {
		line.Summary = oneLine(shown("", reflect.ValueOf(entry.Members)), maxSummary)
	}
	line.Time = logTime(entry.Appended)
	line.Text, line.Routine = entryWords(entry)
	if entry.Kind != inspect.Command {
		return []logLine{line}
	}
	decoded, err := command.DecodeEntry(entry.Data)
	if err != nil {
		line.Summary = fmt.Sprintf("cannot be decoded (%d bytes): %v", len(entry.Data), err)
		return []logLine{line}
	}
	if line.Time == "" && decoded.Stamp != 0 {
		line.Time = logTime(time.Unix(0, decoded.Stamp))
	}
	lines := make([]logLine, 0, len(decoded.Commands))
	for i, raw := range decoded.Commands {
		one := line
		one.Position = i
		cmd, err := command.Decode(raw)
		if err != nil {
			one.Summary = fmt.Sprintf("cannot be decoded (%d bytes): %v", len(raw), err)
		} else {
			one.Kind, one.Summary, one.cmd = cmd.Kind.String(), summary(cmd), cmd
		}
		if decoded.Term != entry.Term {
			one.Decision = string(command.StaleEpoch)
			one.Summary += fmt.Sprintf(" (proposed in term %d)", decoded.Term)
		}
		lines = append(lines, one)
	}
	if len(lines) == 0 {
		line.Summary = "no commands"
		lines = []logLine{line}
	}
	return lines
}

// logTime formats the time of an entry; the zero time is "".
func logTime(at time.Time) string {
	if at.IsZero() {
		return ""
	}
	return at.UTC().Format("2006-01-02T15:04:05.000Z07:00")
}

// summary returns the fields of a command that are set, in one line.
func summary(cmd command.Command) string {
	text := oneLine(shownFields(reflect.ValueOf(cmd.Body).Elem()), maxSummary)
	if cmd.Request.ID != "" {
		_, id, _ := strings.Cut(cmd.Request.ID, ":") // without the prefix of this package
		text += " request=" + oneLine(id, maxShownID)
	}
	return text
}

// shownFields returns the fields of a struct that are set, as name=value. See publicFields.
func shownFields(v reflect.Value) string {
	fields := make([]string, 0, 16) // on the stack
	for i, field := range fieldsOf(v.Type()) {
		value, name := v.Field(i), field.label
		switch {
		case isEmpty(value) && field.Name != "Value": // a setting can be 0
		case !field.public && (value.Kind() == reflect.Slice || value.Kind() == reflect.Map):
			fields = append(fields, fmt.Sprintf("%s=(%d values)", name, value.Len()))
		case !field.public && value.Kind() == reflect.Pointer:
			fields = append(fields, name)
		case !field.public:
		case field.Name == "Array" && namesArray(v):
		case field.Name == "Job" && namesArray(v):
			fields = append(fields, "job="+model.ArrayID(value.Uint()))
		case field.Anonymous:
			fields = append(fields, shownFields(value))
		case value.Kind() == reflect.Bool:
			fields = append(fields, name)
		default:
			fields = append(fields, name+"="+shown(field.Name, value))
		}
	}
	return strings.Join(fields, " ")
}

func isEmpty(v reflect.Value) bool {
	switch v.Kind() {
	case reflect.Slice, reflect.Map, reflect.String:
		return v.Len() == 0
	}
	return v.IsZero()
}

// namesArray reports whether the field Job of a struct is the number of an array.
func namesArray(v reflect.Value) bool {
	array := v.FieldByName("Array")
	return array.Kind() == reflect.Bool && array.Bool()
}

var wordStart = regexp.MustCompile("([a-z])([A-Z])")

// shown returns the value of the field with this name.
func shown(name string, v reflect.Value) string {
	// Unlike Interface, TypeAssert copies only a value that matches.
	if value, ok := reflect.TypeAssert[fmt.Stringer](v); ok {
		return value.String()
	}
	if value, ok := reflect.TypeAssert[[]string](v); ok {
		return strconv.Quote(oneLine(strings.Join(value, " "), maxShownText))
	}
	if value, ok := reflect.TypeAssert[[]byte](v); ok {
		return fmt.Sprintf("%.4x", value) // enough to compare digests
	}
	switch v.Kind() {
	case reflect.Pointer:
		return shown(name, v.Elem())
	case reflect.Struct:
		return "{" + shownFields(v) + "}"
	case reflect.Map:
		return fmt.Sprintf("(%d values)", v.Len())
	case reflect.Slice:
		var list []string
		for i, size := 0, 0; i < v.Len() && size <= 2*maxSummary; i++ { // the line is cut before the rest
			list = append(list, shown(name, v.Index(i)))
			size += len(list[i]) + 1
		}
		return "[" + strings.Join(list, " ") + "]"
	}
	switch name {
	case "Job", "Hold", "Unordered":
		return model.JobID(v.Uint())
	case "Lease":
		return model.LeaseID(v.Uint())
	case "MachineID", "BootID", "Instance", "Incarnation", "ClientKey":
		return oneLine(v.String(), maxShownID)
	case "Body": // of a usage sheet
		return fmt.Sprintf("(%d bytes)", v.Len())
	}
	text, ok := reflect.TypeAssert[string](v)
	if !ok {
		text = fmt.Sprint(v)
	}
	text = oneLine(text, maxShownText)
	if strings.ContainsAny(text, ` "`) {
		return strconv.Quote(text)
	}
	return text
}

// oneLine returns text without control characters and with at most limit bytes, cut between
// characters. A mark shows where it was cut.
func oneLine(text string, limit int) string {
	if printableASCII(text) {
		return textfmt.Ellipsis(text, limit)
	}
	text = strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f || r >= 0x80 && r < 0xa0 || r == 0x2028 || r == 0x2029 {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text, "?"))
	return textfmt.Ellipsis(text, limit)
}

func printableASCII(text string) bool {
	for i := range len(text) {
		if text[i] < ' ' || text[i] > '~' {
			return false
		}
	}
	return true
}
