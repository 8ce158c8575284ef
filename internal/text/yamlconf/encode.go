package yamlconf

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"sync"
)

// Encode writes v as a YAML document in block style, with the keys, order and values of its JSON
// encoding. It quotes text that could be parsed as another type, and escapes control characters.
// The encoder of the library does neither reliably.
func Encode(w io.Writer, v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return fmt.Errorf("encode YAML: %w", err)
	}
	e := encoder{in: json.NewDecoder(bytes.NewReader(data))}
	e.in.UseNumber()
	if err := e.value(0, atTop); err != nil {
		return fmt.Errorf("encode YAML: %w", err)
	}
	_, err = fmt.Fprintln(w, e.out.String())
	return err
}

type encoder struct {
	in  *json.Decoder
	out bytes.Buffer
}

// place is what precedes a value in the output.
type place int

const (
	atTop     place = iota // start of the document
	afterKey               // "key:"
	afterDash              // "-" of a sequence
)

// value writes the next value. The lines of a mapping or sequence are indented.
func (e *encoder) value(indent int, at place) error {
	token, err := e.in.Token()
	if err != nil {
		return err
	}
	open, compound := token.(json.Delim)
	if !compound || !e.in.More() {
		if at != atTop {
			e.out.WriteString(" ")
		}
		e.out.WriteString(scalar(token))
	}
	for first := true; compound && e.in.More(); first = false {
		switch {
		case first && at == afterDash && open == '{':
			e.out.WriteString(" ") // the first key is on the same line
		case !first || at != atTop:
			e.out.WriteString("\n" + strings.Repeat(" ", indent))
		}
		next := afterDash
		if open == '{' {
			key, err := e.in.Token()
			if err != nil {
				return err
			}
			next = afterKey
			e.out.WriteString(scalar(key) + ":")
		} else {
			e.out.WriteString("-")
		}
		if err := e.value(indent+2, next); err != nil {
			return err
		}
	}
	if compound {
		_, err = e.in.Token() // closing delimiter
	}
	return err
}

// plain matches text that needs no quotes: it starts with a letter or a slash and has no special
// characters.
var plain = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^[A-Za-z/]([A-Za-z0-9_./@+%=,()~ -]|:[A-Za-z0-9_./@+%=,()~-])*$`)
})

// notText are words that some YAML parsers read as a boolean, a number or null.
var notText = map[string]bool{
	"true": true, "false": true, "yes": true, "no": true, "on": true, "off": true,
	"y": true, "n": true, "null": true, "nan": true, "inf": true,
}

// EscapeReplacements escapes U+FFFD, which Parse refuses, in YAML that has it only within double quotes.
func EscapeReplacements(text string) string { return strings.ReplaceAll(text, "\uFFFD", `\ufffd`) }

func scalar(token json.Token) string {
	switch v := token.(type) {
	case nil:
		return "null"
	case json.Delim: // of an empty mapping or sequence
		return map[json.Delim]string{'{': "{}", '[': "[]"}[v]
	case string:
		if plain().MatchString(v) && !strings.HasSuffix(v, " ") && !notText[strings.ToLower(v)] {
			return v
		}
		return EscapeReplacements(strconv.Quote(v)) // Quote escapes invisible characters, in the syntax of YAML
	}
	return fmt.Sprint(token) // a boolean or a number
}
