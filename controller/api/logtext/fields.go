package logtext

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"reflect"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode"
	"unicode/utf8"

	"rcd/controller/api/eventlog"
	"rcd/fsm/command"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/raftnode/inspect"
	"rcd/wire"
)

// Limits of one line of the log listing, in bytes.
const (
	MaxSummary   = 400
	MaxShownText = 200 // of one value
	maxShownID   = 12  // of an ID that only programs read
)

// logLine is a command of the log, or an entry without commands.
type logLine struct {
	wire.RaftEntry
	cmd   command.Command // without a body if it is not known
	words eventlog.Text   // of an entry without a known command
}

// entryLines appends one line for each command of a Raft log entry, in order, or one line for an
// entry without commands. It omits possible secrets: of an environment, it shows only the number of
// variables. decoded is nil unless the caller has decoded the entry already.
func entryLines(lines []logLine, entry inspect.Entry, decoded *Decoded) []logLine {
	line := logLine{RaftEntry: wire.RaftEntry{Index: entry.Index, Term: entry.Term, Kind: string(entry.Kind), Committed: !entry.Uncommitted}}
	if len(entry.Members) > 0 {
		line.Summary = OneLine(shown("", reflect.ValueOf(entry.Members)), MaxSummary)
	}
	line.Time = logTime(entry.Appended)
	line.words, line.Routine = entryWords(entry)
	line.Text = line.words.String()
	if entry.Kind != inspect.Command {
		return append(lines, line)
	}
	if decoded == nil {
		var err error
		if decoded, err = decodeEntry(entry.Data); err != nil {
			line.Summary = fmt.Sprintf("cannot be decoded (%d bytes): %v", len(entry.Data), err)
			return append(lines, line)
		}
	}
	if line.Time == "" && decoded.Stamp != 0 {
		line.Time = logTime(time.Unix(0, decoded.Stamp))
	}
	if len(decoded.Commands) == 0 {
		line.Summary = "no commands"
		return append(lines, line)
	}
	for i, raw := range decoded.Commands {
		one := line
		one.Position = i
		if cmd, err := decoded.command(i); err != nil {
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
	text := OneLine(fieldsWithAuthor(cmd), MaxSummary)
	if cmd.Request.ID != "" {
		_, id, _ := strings.Cut(cmd.Request.ID, ":") // without the prefix of this package
		text += " request=" + OneLine(id, maxShownID)
	}
	return text
}

// fieldsWithAuthor returns the fields of a command, and adds by=NAME unless they already show who
// requested it. The name comes first, because terminals cut off long lines.
func fieldsWithAuthor(cmd command.Command) string {
	body := reflect.ValueOf(cmd.Body).Elem()
	if cmd.Caller.Name == "" && cmd.Caller.Role != model.RoleAdmin {
		return shownFields(body)
	}
	author := cmd.Caller.Name
	switch b := cmd.Body.(type) {
	case *command.JobEnqueue, *command.ServiceSet: // their fields already name the submitter
		return shownFields(body)
	case *command.TokenCreate: // move its By field to the front
		rest := *b
		author, rest.By = cmp.Or(author, b.By), ""
		body = reflect.ValueOf(rest)
	}
	fields := shownFields(body)
	by := body.FieldByName("By")
	if by.IsValid() && by.String() != "" && by.String() == cmp.Or(author, by.String()) {
		return fields
	}
	return strings.TrimSpace("by=" + shown("By", reflect.ValueOf(cmp.Or(author, "unnamed admin"))) + " " + fields)
}

// shownFields returns the fields of a struct that are set, as name=value. See publicFields.
func shownFields(v reflect.Value) string {
	buffer := fieldBuffers.Get().(*[2 * MaxSummary]byte)
	defer fieldBuffers.Put(buffer)
	return string(appendFields(buffer[:0], v))
}

// fieldBuffers is for shownFields. A local array would move to the heap, because appendFields is recursive.
var fieldBuffers = sync.Pool{New: func() any { return new([2 * MaxSummary]byte) }}

// appendFields appends shownFields(v). It builds no strings, because each controller prints each command.
func appendFields(out []byte, v reflect.Value) []byte {
	start, fields := len(out), fieldsOf(v.Type())
	for i := range fields {
		field, value := &fields[i], v.Field(i)
		switch {
		case isEmpty(value) && field.Name != "Value": // a setting can be 0
			continue
		case !field.public && (value.Kind() == reflect.Slice || value.Kind() == reflect.Map):
			out = appendCount(append(append(out, field.label...), '='), value.Len(), "values")
		case !field.public && value.Kind() == reflect.Pointer:
			out = append(out, field.label...)
		case !field.public, field.Name == "Array" && namesArray(v):
			continue
		case field.Name == "Job" && namesArray(v):
			out = append(append(out, "job="...), model.ArrayID(value.Uint())...)
		case field.Anonymous:
			out = appendFields(out, value)
		case value.Kind() == reflect.Bool:
			out = append(out, field.label...)
		default:
			out = appendValue(append(append(out, field.label...), '='), field.Name, value)
		}
		out = append(out, ' ')
	}
	return out[:max(start, len(out)-1)]
}

func appendCount(out []byte, n int, unit string) []byte {
	out = strconv.AppendInt(append(out, '('), int64(n), 10)
	return append(append(append(out, ' '), unit...), ')')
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
func shown(name string, v reflect.Value) string { return string(appendValue(nil, name, v)) }

// appendValue appends shown(name, v).
func appendValue(out []byte, name string, v reflect.Value) []byte {
	// Unlike Interface, TypeAssert copies only a value that matches.
	if value, ok := reflect.TypeAssert[fmt.Stringer](v); ok {
		return append(out, value.String()...)
	}
	if value, ok := reflect.TypeAssert[[]string](v); ok {
		return strconv.AppendQuote(out, OneLine(strings.Join(value, " "), MaxShownText))
	}
	if value, ok := reflect.TypeAssert[[]byte](v); ok {
		return hex.AppendEncode(out, value[:min(len(value), 4)]) // enough to compare digests
	}
	switch v.Kind() {
	case reflect.Pointer:
		return appendValue(out, name, v.Elem())
	case reflect.Struct:
		return append(appendFields(append(out, '{'), v), '}')
	case reflect.Map:
		return appendCount(out, v.Len(), "values")
	case reflect.Slice:
		out = append(out, '[')
		start := len(out)
		for i := 0; i < v.Len() && len(out)-start <= 2*MaxSummary; i++ { // the line is cut before the rest
			out = append(appendValue(out, name, v.Index(i)), ' ')
		}
		return append(out[:max(start, len(out)-1)], ']')
	}
	switch name {
	case "Job", "Hold", "Unordered":
		return append(out, model.JobID(v.Uint())...)
	case "Lease":
		return append(out, model.LeaseID(v.Uint())...)
	case "MachineID", "BootID", "Instance", "Incarnation", "ClientKey":
		return append(out, OneLine(v.String(), maxShownID)...)
	case "Body": // of a usage sheet
		return appendCount(out, v.Len(), "bytes")
	}
	text, ok := reflect.TypeAssert[string](v)
	if !ok {
		text = fmt.Sprint(v)
	}
	text = OneLine(text, MaxShownText)
	if strings.ContainsAny(text, ` "`) {
		return strconv.AppendQuote(out, text)
	}
	return append(out, text...)
}

// OneLine returns text without control characters and with at most limit bytes, cut between
// characters. A mark shows where it was cut.
func OneLine(text string, limit int) string {
	if isOneLine(text) {
		return textfmt.Ellipsis(text, limit)
	}
	text = strings.Map(func(r rune) rune {
		if isControl(r) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text, "?"))
	return textfmt.Ellipsis(text, limit)
}

func isOneLine(text string) bool {
	for _, r := range text {
		if isControl(r) || r == utf8.RuneError {
			return false
		}
	}
	return true
}

// isControl includes the separators of lines and paragraphs.
func isControl(r rune) bool { return unicode.In(r, unicode.Cc, unicode.Zl, unicode.Zp) }
