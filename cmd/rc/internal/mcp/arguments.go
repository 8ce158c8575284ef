package mcp

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"rcd/internal/text/nearest"
	"rcd/internal/text/typed"
)

// Language models often send a number as a string, null for an argument that they do not need, or one
// value for a list. The schemas name the exact types, and this file accepts what has only one meaning.

// argument is a field of the arguments of a tool.
type argument struct {
	kind     reflect.Kind // of a pointer: that of its value
	required bool
}

// argumentsOf returns the fields of a struct of arguments by their names in JSON.
func argumentsOf(t reflect.Type) map[string]argument {
	all := map[string]argument{}
	for _, f := range reflect.VisibleFields(t) {
		if name, options, _ := strings.Cut(f.Tag.Get("json"), ","); name != "" {
			if f.Type.Kind() == reflect.Pointer {
				f.Type = f.Type.Elem()
			}
			all[name] = argument{kind: f.Type.Kind(), required: options == ""}
		}
	}
	return all
}

// normalize returns the arguments of a call with the types of the schema. An error names the argument, and
// what to send instead.
func normalize(known map[string]argument, raw json.RawMessage) (json.RawMessage, error) {
	var given map[string]json.RawMessage
	if len(raw) > 0 && json.Unmarshal(unquoted(raw), &given) != nil {
		return nil, errors.New("the arguments must be an object")
	}
	names, exact := slices.Sorted(maps.Keys(known)), map[string]json.RawMessage{}
	for _, name := range slices.Sorted(maps.Keys(given)) {
		a, ok := known[name]
		switch value := given[name]; {
		case isNull(value), a.kind != reflect.String && string(value) == `""`:
		case !ok:
			if near := nearest.Word(name, names); near != "" {
				return nil, fmt.Errorf("unknown argument %.40q; did you mean %q?", name, near)
			}
			return nil, fmt.Errorf("unknown argument %.40q; this tool accepts %s", name, strings.Join(names, ", "))
		default:
			var err error
			if exact[name], err = convert(name, a.kind, value); err != nil {
				return nil, fmt.Errorf("%s: %.60s is not %w", name, value, err)
			}
		}
	}
	for _, name := range names {
		if known[name].required && exact[name] == nil {
			return nil, fmt.Errorf("%s is missing; add it", name)
		}
	}
	return json.Marshal(exact)
}

// convert returns a value as one of a kind. The error is the name of that kind.
func convert(name string, kind reflect.Kind, value json.RawMessage) (json.RawMessage, error) {
	text, scalar := scalarText(value)
	switch kind {
	case reflect.String:
		if scalar {
			return json.Marshal(text)
		}
		return nil, errors.New("a string")
	case reflect.Bool:
		if yes, err := typed.Bool(text); err == nil {
			return json.Marshal(yes)
		}
		return nil, errors.New("true or false")
	case reflect.Slice:
		return convertList(value)
	case reflect.Map:
		return convertMap(value)
	}
	if n, err := strconv.ParseFloat(strings.TrimSpace(text), 64); err == nil && n == math.Trunc(n) && math.Abs(n) <= 1<<53 {
		return json.Marshal(int64(n))
	}
	if d, err := typed.Duration(text); err == nil && name == "wait" {
		return json.Marshal(int64(math.Ceil(d.Seconds())))
	}
	return nil, errors.New("a whole number")
}

// convertList returns a list of strings. A single value is a list of one.
func convertList(value json.RawMessage) (json.RawMessage, error) {
	var elements []json.RawMessage
	if json.Unmarshal(unquoted(value), &elements) != nil {
		elements = []json.RawMessage{value}
	}
	list := []string{}
	for _, element := range slices.DeleteFunc(elements, isNull) {
		text, ok := scalarText(element)
		if !ok {
			return nil, errors.New("a list of strings")
		}
		list = append(list, text)
	}
	return json.Marshal(list)
}

// convertMap returns an object of strings.
func convertMap(value json.RawMessage) (json.RawMessage, error) {
	invalid := errors.New(`an object of strings, such as {"SEED":"1"}`)
	var fields map[string]json.RawMessage
	if json.Unmarshal(unquoted(value), &fields) != nil {
		return nil, invalid
	}
	texts := map[string]string{}
	for name, field := range fields {
		if text, ok := scalarText(field); ok {
			texts[name] = text
		} else if !isNull(field) {
			return nil, invalid
		}
	}
	return json.Marshal(texts)
}

func isNull(value json.RawMessage) bool { return string(value) == "null" }

// scalarText returns the content of a string, or a number or a boolean as it was written.
func scalarText(value json.RawMessage) (text string, ok bool) {
	if isNull(value) || bytes.ContainsAny(value[:1], "[{") {
		return "", false
	}
	return string(unquoted(value)), true
}

// unquoted returns the content of a string, and any other value unchanged.
func unquoted(value json.RawMessage) []byte {
	var text string
	if isNull(value) || json.Unmarshal(value, &text) != nil {
		return value
	}
	return []byte(text)
}
