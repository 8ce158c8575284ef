package yamlconf

import (
	"iter"
	"strings"
)

// Value is a part of a document as it was typed, for a caller that has its own parsers.
type Value struct{ n *node }

// Root returns the value of the whole document. It refuses a tag such as !mig, because the parser removes
// it from a value, and YAML has no use for it here.
func (d *Document) Root() (Value, error) {
	if d.tagLine > 0 {
		return Value{}, d.errorf(d.tagLine, "a value starts with !, which is a tag in YAML; put the value in quotes")
	}
	if d.root.kind == text {
		if err := d.mistakeIn(d.text, d.root.line); err != nil {
			return Value{}, err
		}
	}
	return Value{d.root}, nil
}

// Line starts at 1. It is 0 for an empty document.
func (v Value) Line() int { return v.n.line }

// IsNull reports whether the value is missing, or is null or ~ without quotes.
func (v Value) IsNull() bool { return v.n.kind == null }

// IsList reports whether the value has Items.
func (v Value) IsList() bool { return v.n.kind == list }

// IsMapping reports whether the value has Pairs.
func (v Value) IsMapping() bool { return v.n.kind == mapping }

// Text returns a scalar without its quotes, also 007, 1.10 or no. It is "" for other values.
func (v Value) Text() string { return v.n.text }

// Quote returns the quotation mark around the value, or 0.
func (v Value) Quote() rune { return v.n.quote }

// Items returns the values of a list. Any other value is a list of one.
func (v Value) Items() []Value {
	if !v.IsList() {
		return []Value{v}
	}
	items := make([]Value, len(v.n.items))
	for i, item := range v.n.items {
		items[i] = Value{item}
	}
	return items
}

// Pairs returns the keys and values of a mapping, in their order.
func (v Value) Pairs() iter.Seq2[Value, Value] {
	return func(yield func(Value, Value) bool) {
		for i, key := range v.n.keys {
			if !yield(Value{key}, Value{v.n.items[i]}) {
				return
			}
		}
	}
}

// CheckMapping returns an *Error unless v is a mapping or has no value.
func (d *Document) CheckMapping(v Value) error {
	if v.IsNull() || v.IsMapping() {
		return nil
	}
	if err := d.mistakeIn(d.text, v.Line()); err != nil {
		return err
	}
	return decoder{Document: d}.mistyped(v.n, mapping)
}

// UnknownKey returns the *Error for a key that does not exist at its place. known has the keys of all parts
// of the file.
func (d *Document) UnknownKey(key Value, known []string) error {
	return decoder{Document: d, known: known}.unknownKey(key.n)
}

// Errorf returns an *Error for a line.
func (d *Document) Errorf(line int, format string, args ...any) error {
	return d.errorf(line, format, args...)
}

// FollowsComma reports whether a key stands after a comma and has no space after its colon. The parser reads
// the b of {KEY: a:1,b:2} as a key, although it is a part of the value for its author.
func (d *Document) FollowsComma(key Value) bool {
	if d.lines == nil {
		d.lines = strings.Split(d.text, "\n")
	}
	if key.Line() < 1 || key.Line() > len(d.lines) {
		return false
	}
	for _, comma := range []string{",", ", "} {
		if _, rest, _ := strings.Cut(d.lines[key.Line()-1], comma+key.Text()+":"); rest != "" && rest[0] != ' ' {
			return true
		}
	}
	return false
}

// IsFolded reports whether a text without quotes, | or > has several lines, which the parser has joined
// with spaces.
func (d *Document) IsFolded(v Value) bool {
	return v.n.kind == text && v.n.quote == 0 && !v.n.block && !strings.Contains(d.text, v.n.text)
}
