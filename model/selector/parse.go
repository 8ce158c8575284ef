package selector

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"

	"rcd/internal/text/textfmt"
)

// Limits of a selector.
const (
	MaxLength = 4096 // bytes
	MaxTerms  = 64
)

// Error describes the position of a syntax error and how to fix it.
type Error struct {
	Offset int    // byte offset in the text
	Near   string // the wrong part, shortened
	Hint   string // what to write instead
}

// Error returns a message for the submitter.
func (e *Error) Error() string {
	if e.Near == "" {
		return fmt.Sprintf("selector at offset %d: %s", e.Offset, e.Hint)
	}
	return fmt.Sprintf("selector at offset %d, near %q: %s", e.Offset, e.Near, e.Hint)
}

func bad(offset int, near, hint string) error {
	const longest = 40
	near = strings.TrimSpace(near)
	if len(near) > longest {
		near = textfmt.Bytes(near, longest) + "..."
	}
	return &Error{Offset: offset, Near: near, Hint: hint}
}

// Parse parses a selector. Every error is an *Error.
func Parse(text string) (Selector, error) { return parse(text, true) }

// ParseExact is Parse for feature level 3: it has no > and <, and returns Selector.Exact.
func ParseExact(text string) (Selector, error) {
	s, err := parse(text, false)
	if err != nil {
		return s, err
	}
	return s.Exact(), nil
}

// parse parses a selector. strict: > and < are operators.
func parse(text string, strict bool) (Selector, error) {
	if len(text) > MaxLength {
		return Selector{}, bad(MaxLength, "", fmt.Sprintf("longer than %d bytes; use fewer labels", MaxLength))
	}
	if !utf8.ValidString(text) {
		return Selector{}, bad(0, "", "not valid UTF-8")
	}
	if strings.TrimSpace(text) == "" {
		return Selector{}, bad(0, "", "empty; write at least one term such as vram>=40G")
	}
	var terms []Term
	for at := 0; ; {
		t, next, err := parseTerm(text, at, strict)
		if err != nil {
			return Selector{}, err
		}
		t.offset = at
		if terms = append(terms, t); len(terms) > MaxTerms {
			return Selector{}, bad(at, "", fmt.Sprintf("more than %d terms; use fewer labels", MaxTerms))
		}
		if next == len(text) {
			return newSelector(terms), nil
		}
		at = next + 1 // after the comma
	}
}

// operators, longest first, so that >= is not parsed as >.
var operators = [...]struct {
	text string
	op   op
}{{"!=", opNot}, {">=", opAtLeast}, {"<=", opAtMost}, {"=", opEqual}, {">", opAbove}, {"<", opBelow}}

// parseTerm parses the term at offset at. It returns the offset of the next comma or of the end.
func parseTerm(text string, at int, strict bool) (Term, int, error) {
	if t, next, ok, err := parseIn(text, at); ok || err != nil {
		return t, next, err
	}
	next := len(text)
	if i := strings.IndexByte(text[at:], ','); i >= 0 {
		next = at + i
	}
	raw := strings.TrimSpace(text[at:next])
	if raw == "" {
		return Term{}, 0, bad(at, "", "empty term; remove the comma or write key=value")
	}
	if rest, ok := strings.CutPrefix(raw, "!"); ok {
		key := strings.TrimSpace(rest)
		if err := checkKey(key, at, raw); err != nil {
			return Term{}, 0, err
		}
		return Term{key: key, op: opAbsent}, next, nil
	}
	i := strings.IndexAny(raw, "=!<>")
	if i < 0 {
		if err := checkKey(raw, at, raw); err != nil {
			return Term{}, 0, err
		}
		return Term{key: raw, op: opPresent}, next, nil
	}
	for _, o := range operators {
		value, ok := strings.CutPrefix(raw[i:], o.text)
		if !ok || o.op.isStrict() && !strict {
			continue
		}
		key := strings.TrimSpace(raw[:i])
		if err := checkKey(key, at, raw); err != nil {
			return Term{}, 0, err
		}
		value = strings.TrimSpace(value)
		if err := checkValue(value, at, raw); err != nil {
			return Term{}, 0, err
		}
		return Term{key: key, op: o.op, values: []operand{newOperand(value)}}, next, nil
	}
	if !strict {
		return Term{}, 0, bad(at, raw, "the operators are =, !=, >= and <=")
	}
	return Term{}, 0, bad(at, raw, "the operators are =, !=, >, >=, < and <=")
}

// parseIn parses "key in (a, b)". ok is false if the term has another form.
func parseIn(text string, at int) (t Term, next int, ok bool, err error) {
	open := strings.IndexAny(text[at:], "(,")
	if open < 0 || text[at+open] == ',' {
		return Term{}, 0, false, nil
	}
	head := strings.Fields(text[at : at+open])
	if len(head) != 2 || head[1] != "in" {
		return Term{}, 0, false, nil
	}
	if err := checkKey(head[0], at, head[0]); err != nil {
		return Term{}, 0, false, err
	}
	inside := text[at+open+1:]
	end := strings.IndexByte(inside, ')')
	if end < 0 {
		return Term{}, 0, false, bad(at, text[at:], "close the list with )")
	}
	t = Term{key: head[0], op: opIn}
	for value := range strings.SplitSeq(inside[:end], ",") {
		value = strings.TrimSpace(value)
		if err := checkValue(value, at, text[at:at+open+1+end+1]); err != nil {
			return Term{}, 0, false, err
		}
		t.values = append(t.values, newOperand(value))
	}
	next = at + open + 1 + end + 1
	next = len(text) - len(strings.TrimLeftFunc(text[next:], unicode.IsSpace))
	if next < len(text) && text[next] != ',' {
		return Term{}, 0, false, bad(next, text[next:], "expected a comma after the list")
	}
	return t, next, true, nil
}

func checkKey(key string, at int, raw string) error {
	if key == "" {
		return bad(at, raw, "a term must start with a label name, such as vram>=40G")
	}
	if strings.ContainsAny(key, "=!<>(), \t\r\n") {
		return bad(at, raw, "a label name cannot contain spaces or = ! < > ( ); write key=value, key, !key or key in (a,b)")
	}
	return nil
}

func checkValue(value string, at int, raw string) error {
	if value == "" {
		return bad(at, raw, "the value is missing; to match any value, write only the label name")
	}
	if strings.ContainsAny(value, "=!<>") {
		return bad(at, raw, "a value cannot contain = ! < >; separate terms by commas")
	}
	return nil
}
