package api

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"rcd/internal/text/nearest"
	"rcd/internal/text/textfile"
	"rcd/internal/text/textfmt"
	"rcd/internal/text/typed"
)

const (
	// maxWarnings is the maximum number of unknown JSON fields that one response warns about.
	maxWarnings = 20
	// maxFieldName limits the name of an unknown field in a message, in characters.
	maxFieldName = 64
)

// decode parses the request body and stores it in the value that into points to. It adds a warning
// to c.warnings for anything that it ignores. If the request has wire.HeaderStrict, an unknown
// field is an error.
func (c *call) decode(into any) error {
	c.warnings = nil // decode runs again if the request is retried
	if decodeExact(c.body, into) {
		return nil
	}
	reflect.ValueOf(into).Elem().SetZero()
	body, err := textfile.JSON(c.body)
	if err != nil {
		return badRequest("invalid request body: %v", err)
	}
	var first json.RawMessage
	d := json.NewDecoder(bytes.NewReader(body))
	if d.Decode(&first) != nil {
		return decodeBody(body, into) // fails with an error that explains the cause
	}
	var f fields
	first, err = f.conform(first, reflect.TypeOf(into), "")
	if c.strict && len(f.unknown) > 0 {
		return badRequest("%s; if the client is newer than the controllers, upgrade them, or omit the option", f.unknown[0])
	}
	for _, u := range f.unknown {
		c.warnings = append(c.warnings, u.warning())
	}
	if f.more {
		c.warnings = append(c.warnings, "more unknown fields were ignored")
	}
	if len(bytes.TrimSpace(body[d.InputOffset():])) > 0 {
		c.warnings = append(c.warnings, "the text after the first JSON value was ignored; send one object")
	}
	return cmp.Or(err, decodeBody(first, into))
}

// decodeExact is the fast path of decode. It succeeds if body is a single valid JSON value with no
// unknown fields, as most bodies are.
func decodeExact(body []byte, into any) bool {
	d := json.NewDecoder(bytes.NewReader(body))
	d.DisallowUnknownFields()
	return utf8.Valid(body) && d.Decode(into) == nil && len(bytes.TrimSpace(body[d.InputOffset():])) == 0
}

// warnOfBody adds warnings for any fields sent to a route that takes no body. Such a body is never
// an error.
func (c *call) warnOfBody() {
	lenient := call{body: c.body}
	_ = lenient.decode(&struct{}{})
	c.warnings = lenient.warnings
}

// decodeBody decodes the first JSON value in body. It ignores unknown fields, for compatibility
// with the single-controller version of rc that this one replaces.
func decodeBody(body []byte, into any) error {
	err := json.NewDecoder(bytes.NewReader(body)).Decode(into)
	var mistyped *json.UnmarshalTypeError
	switch {
	case err == nil:
		return nil
	case errors.Is(err, io.EOF):
		return badRequest("the request has no body; send a JSON object")
	case errors.As(err, &mistyped) && mistyped.Field == "":
		return badRequest("the request body is a JSON %s; send an object", mistyped.Value)
	case errors.As(err, &mistyped):
		return badRequest("%s is a JSON %s; send %s", mistyped.Field, mistyped.Value, jsonForm(mistyped.Type))
	}
	return badRequest("invalid request body: %v", textfile.JSONError(body, err))
}

// jsonForm names the JSON type of a Go type, for error messages.
func jsonForm(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Pointer:
		return jsonForm(t.Elem())
	case reflect.Struct, reflect.Map:
		return "an object"
	case reflect.Slice, reflect.Array:
		return "an array"
	case reflect.String:
		return "a string"
	case reflect.Bool:
		return "true or false"
	}
	return "an integer in range"
}

// fields collects the fields in a request body that the body's Go type does not have.
type fields struct {
	unknown []unknownField // deduplicated by name, since every job in a list may repeat a field
	more    bool           // there are more than maxWarnings
}

// unknownField is a JSON field that has no counterpart in the Go struct.
type unknownField struct {
	within  string // the path of the object, such as "jobs[2]."
	name    string
	nearest string // the known field that was probably meant, or ""
}

func (u unknownField) String() string {
	if u.nearest == "" {
		return fmt.Sprintf("unknown field %q", u.within+u.name)
	}
	return fmt.Sprintf("unknown field %q (did you mean %q?)", u.within+u.name, u.nearest)
}

func (u unknownField) warning() string {
	if u.nearest == "" {
		return fmt.Sprintf("unknown field %q was ignored; see /openapi.json for the fields", u.within+u.name)
	}
	return fmt.Sprintf("unknown field %q was ignored; did you mean %q?", u.within+u.name, u.nearest)
}

// conform rewrites a JSON value for decoding into type t. It converts durations and sizes written
// as strings to numbers, and records unknown fields. It leaves values of the wrong type for
// decodeBody to report.
func (f *fields) conform(value json.RawMessage, t reflect.Type, path string) (json.RawMessage, error) {
	switch t.Kind() {
	case reflect.Pointer:
		return f.conform(value, t.Elem(), path)
	case reflect.Struct:
		return f.conformObject(value, t, path)
	case reflect.Int, reflect.Int32, reflect.Int64, reflect.Uint32, reflect.Uint64:
		return numberOf(value, path)
	case reflect.Slice:
		var items []json.RawMessage
		if t.Elem().Kind() != reflect.Struct || json.Unmarshal(value, &items) != nil {
			return value, nil
		}
		for i := range items {
			var err error
			if items[i], err = f.conform(items[i], t.Elem(), fmt.Sprintf("%s[%d]", path, i)); err != nil {
				return nil, err
			}
		}
		return json.Marshal(items)
	}
	return value, nil
}

// conformObject implements conform for structs. It preserves the field order, because the last of
// several duplicate fields wins.
func (f *fields) conformObject(value json.RawMessage, t reflect.Type, path string) (json.RawMessage, error) {
	d := json.NewDecoder(bytes.NewReader(value))
	if open, err := d.Token(); err != nil || open != json.Delim('{') {
		return value, nil
	}
	if path != "" {
		path += "."
	}
	types := fieldTypes(t)
	known := slices.Sorted(maps.Keys(types))
	var members [][]byte
	for d.More() {
		key, err := d.Token()
		var member json.RawMessage
		if err = cmp.Or(err, d.Decode(&member)); err != nil {
			return nil, badRequest("invalid request body: %v", err)
		}
		name := fmt.Sprint(key)
		i := slices.IndexFunc(known, func(k string) bool { return strings.EqualFold(k, name) }) // as package json does
		if i < 0 {
			f.add(path, textfmt.Chars(name, maxFieldName), known)
			continue
		}
		if member, err = f.conform(member, types[known[i]], path+known[i]); err != nil {
			return nil, err
		}
		members = append(members, fmt.Appendf(nil, "%q:%s", known[i], member))
	}
	return fmt.Appendf(nil, "{%s}", bytes.Join(members, []byte(","))), nil
}

func (f *fields) add(within, name string, known []string) {
	switch {
	case slices.ContainsFunc(f.unknown, func(u unknownField) bool { return u.name == name }):
	case len(f.unknown) == maxWarnings:
		f.more = true
	default:
		f.unknown = append(f.unknown, unknownField{within, name, nearestField(name, known)})
	}
}

// fieldTypes returns the types of the fields of a struct by their names in JSON.
func fieldTypes(t reflect.Type) map[string]reflect.Type {
	types := map[string]reflect.Type{}
	for _, field := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		if field.IsExported() && !field.Anonymous && name != "-" {
			types[cmp.Or(name, field.Name)] = field.Type
		}
	}
	return types
}

// otherNames maps a JSON field of the API to its synonyms in rc's flags, rc's MCP tools and other
// schedulers. It is used to suggest the right field when a request contains an unknown one.
var otherNames = map[string][]string{
	"command":             {"cmd", "args", "argv", "script"},
	"count":               {"gpus", "gpu", "num_gpus", "gpu_count", "gres", "devices"},
	"cwd":                 {"workdir", "working_dir", "dir", "chdir"},
	"devices":             {"gpus", "count", "limit"},
	"env":                 {"environment", "env_vars"},
	"hold":                {"in"},
	"hosts":               {"nodes", "num_nodes"},
	"max_runtime_seconds": {"time", "timeout", "timeout_seconds", "time_limit", "ttl", "walltime", "duration"},
	"mounts":              {"volumes"},
	"pull":                {"pull_policy", "image_pull_policy"},
	"reason":              {"note", "comment", "message"},
	"retries":             {"retry", "max_retries"},
	"selector":            {"constraint", "labels"},
	"stdio":               {"tty", "stdin"},
	"submitter":           {"user", "owner", "as"},
	"user":                {"submitter", "name"},
}

// nearestField returns the known field that the client most likely meant by name, or "". It tries
// synonyms before similar spellings, and tolerates a missing or wrong unit suffix.
func nearestField(name string, known []string) string {
	name = strings.ToLower(strings.ReplaceAll(name, "-", "_"))
	stems := make([]string, len(known))
	for i, k := range known {
		if slices.Contains(otherNames[k], name) {
			return k
		}
		stems[i] = withoutUnit(k)
	}
	if i := slices.Index(stems, nearest.Word(withoutUnit(name), stems)); i >= 0 {
		return known[i]
	}
	return nearest.Word(name, known)
}

func withoutUnit(name string) string {
	i := strings.LastIndexByte(name, '_')
	if i > 0 && slices.Contains([]string{"ms", "s", "sec", "secs", "seconds", "minutes", "hours", "days", "bytes"}, name[i+1:]) {
		return name[:i]
	}
	return name
}

// numberOf converts a JSON string such as "1h" or "40GB" to a number. The suffix of the field's
// name (_seconds, _ms or _bytes) determines the unit. Other values are returned unchanged.
func numberOf(value json.RawMessage, path string) (json.RawMessage, error) {
	suffix := path[strings.LastIndexByte(path, '_')+1:]
	unit, isTime := map[string]time.Duration{"seconds": time.Second, "ms": time.Millisecond}[suffix]
	var text string
	unitless := !isTime && suffix != "bytes"
	if unitless || !bytes.HasPrefix(value, []byte(`"`)) || json.Unmarshal(value, &text) != nil {
		return value, nil
	}
	n, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	switch {
	case err == nil:
	case isTime:
		var d time.Duration
		if d, err = typed.Duration(text); err == nil && d%unit != 0 { // rounding down to 0 would mean no limit
			return nil, badRequest("%s: %q is not a whole number of %s; round it", path, textfmt.Chars(text, maxFieldName), suffix)
		}
		n = int64(d / unit)
	default:
		n, err = typed.Size(text)
	}
	if err != nil {
		return nil, badRequest("%s: %v", path, err)
	}
	return strconv.AppendInt(nil, n, 10), nil
}

// withWarnings adds a "warnings" field to a response body if there are any warnings.
func withWarnings(body any, warnings []string) (any, error) {
	if len(warnings) == 0 || body == nil {
		return body, nil
	}
	var object map[string]json.RawMessage
	raw, err := json.Marshal(body)
	if err = cmp.Or(err, json.Unmarshal(raw, &object)); err != nil {
		return nil, err
	}
	object["warnings"], err = json.Marshal(warnings)
	return object, err
}

// explained appends the call's warnings to the message of a client error, because an ignored field
// is often the cause of the error.
func (c *call) explained(err error) error {
	refused, ok := errors.AsType[*refusal](err)
	if !ok || len(c.warnings) == 0 || refused.status >= 500 {
		return err
	}
	warned := *refused
	warned.message += " (" + strings.Join(c.warnings, "; ") + ")"
	return &warned
}
