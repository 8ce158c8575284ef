package table

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"time"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/term"
	"rcd/internal/text/yamlconf"
)

// Output is stdout. It keeps the first error, because callers ignore the errors of
// fmt.Fprintf, and a script must not use incomplete output.
type Output struct {
	File  *os.File
	first atomic.Pointer[error]
	Stale staleFunc // nil without --stale
}

// Write writes to the file.
func (o *Output) Write(p []byte) (int, error) {
	n, err := term.Stream{File: o.File}.Write(p)
	if err != nil {
		o.first.CompareAndSwap(nil, &err)
	}
	return n, err
}

// Fd returns the file descriptor.
func (o *Output) Fd() uintptr { return o.File.Fd() }

// Failure returns the first error, or nil.
func (o *Output) Failure() error {
	if err := o.first.Load(); err != nil {
		return *err
	}
	return nil
}

// Close returns the first error. Some file systems report a full disk only when
// a file is closed.
func (o *Output) Close() error {
	err := o.File.Close()
	return cmp.Or(o.Failure(), err)
}

// PrintJSON prints v as JSON, indented or on one line.
func PrintJSON(w io.Writer, v any, indent bool) error {
	v, err := withAge(w, v)
	if err != nil {
		return err
	}
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false)
	if indent {
		e.SetIndent("", "  ")
	}
	if err := e.Encode(v); err != nil {
		return err
	}
	_, err = w.Write(human.EscapeJSON(b.Bytes()))
	return err
}

// staleFunc is client.Client.StaleRead.
type staleFunc func() (node string, age time.Duration, ok bool)

// withAge returns v with the age of a stale state as age_ms: in the object, or in each object of the array.
// It returns v if w is not for a stale state.
func withAge(w io.Writer, v any) (any, error) {
	var stale staleFunc
	switch w := w.(type) {
	case *Output:
		stale = w.Stale
	case *Page:
		stale = w.stale
	}
	if stale == nil {
		return v, nil
	}
	_, old, ok := stale()
	if !ok {
		return v, nil
	}
	var text bytes.Buffer
	e := json.NewEncoder(&text)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return nil, err
	}
	add := func(object json.RawMessage) json.RawMessage {
		fields, isObject := bytes.CutSuffix(bytes.TrimSpace(object), []byte("}"))
		if !isObject {
			return object
		}
		if len(fields) > len("{") {
			fields = append(fields[:len(fields):len(fields)], ',')
		}
		return fmt.Appendf(fields[:len(fields):len(fields)], `"age_ms":%d}`, old.Milliseconds())
	}
	var items []json.RawMessage
	if json.Unmarshal(text.Bytes(), &items) != nil || items == nil {
		return add(text.Bytes()), nil
	}
	for i := range items {
		items[i] = add(items[i])
	}
	return items, nil
}

// PrintYAML prints v as YAML.
func PrintYAML(w io.Writer, v any) error {
	v, err := withAge(w, v)
	if err != nil {
		return err
	}
	return yamlconf.Encode(w, v)
}
