package command

import (
	"bytes"
	"encoding/hex"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"rcd/internal/codec"
	"rcd/internal/testing/base"
)

// field is a field of a command, with the numbers of its encoding and the indexes in the Go types.
type field struct {
	path  string
	index []int
}

// fieldsOf lists the fields of a type and of the types in it.
func fieldsOf(t reflect.Type, within field) (all []field) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return nil
	}
	for i := range t.NumField() {
		f := field{within.path, append(slices.Clone(within.index), i)}
		if number, _, tagged := strings.Cut(t.Field(i).Tag.Get("cbor"), ","); tagged {
			f.path += "." + number
			all = append(all, f)
		}
		all = append(all, fieldsOf(t.Field(i).Type, f)...)
	}
	return all
}

// set sets only this field of a body, and what contains it.
func (f field) set(body any) {
	v := reflect.ValueOf(body).Elem()
	for _, i := range f.index {
		for v.Kind() != reflect.Struct {
			if v.Kind() == reflect.Pointer {
				v.Set(reflect.New(v.Type().Elem()))
				v = v.Elem()
			} else {
				v.Set(reflect.MakeSlice(v.Type(), 1, 1))
				v = v.Index(0)
			}
		}
		v = v.Field(i)
	}
	n := 0
	fill(v, &n, lastLevel)
}

// paths adds the numbers of all fields in an encoded value.
func paths(v any, path string, into map[string]bool) {
	switch v := v.(type) {
	case map[any]any:
		for key, value := range v {
			at := fmt.Sprint(path, ".", key)
			into[at] = true
			paths(value, at, into)
		}
	case []any:
		for _, value := range v {
			paths(value, path, into)
		}
	}
}

// TestTheBaseBuildDecodesWhatALeaderMayPropose: a controller halts at a command that it cannot decode. If the
// test fails, add a row for the field or the kind to additions.
func TestTheBaseBuildDecodesWhatALeaderMayPropose(t *testing.T) {
	base.Each(t, decodesWhatALeaderMayPropose)
}

func decodesWhatALeaderMayPropose(t *testing.T, file func(path string) string) {
	known := map[string]bool{} // fields of the base build, such as "job.enqueue.1.3"
	for line := range strings.Lines(file("fsm/command/testdata/commands.txt")) {
		words := strings.Fields(line)
		data, err := hex.DecodeString(words[len(words)-1])
		if err != nil {
			t.Fatal(err)
		}
		if words[0] == "entry" {
			if _, err := DecodeEntry(data); err != nil {
				t.Error(err)
			}
			continue
		}
		c, err := Decode(data)
		if err != nil {
			t.Errorf("%s: %v", words[0], err)
			continue
		}
		if again, err := c.Encode(); err != nil || !bytes.Equal(again, data) {
			t.Errorf("%s has another encoding than in the base build (%v)", words[0], err)
		}
		known[c.Kind.String()] = true
		var body any
		if err := codec.Unmarshal(codec.MustMarshal(c.Body), &body); err != nil {
			t.Fatal(err)
		}
		paths(body, c.Kind.String(), known)
	}
	level, err := strconv.Atoi(regexp.MustCompile(`\tfeatureLevel += (\d+)`).FindStringSubmatch(file("fsm/view.go"))[1])
	if err != nil {
		t.Fatal(err)
	}
	for _, k := range kinds() {
		if !known[k.String()] && Level(newBody(k)) <= uint32(level) {
			t.Errorf("the base build does not have the kind %s", k)
		}
		for _, f := range fieldsOf(reflect.TypeOf(newBody(k)), field{path: k.String()}) {
			body := newBody(k)
			f.set(body)
			if !known[f.path] && Level(body) <= uint32(level) {
				t.Errorf("the base build does not have the field %s of %T", f.path, body)
			}
		}
	}
}
