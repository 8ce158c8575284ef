package yamlconf

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"rcd/internal/text/nearest"
)

// Keys returns the keys at the top level of the document data, in their order. path is used for the
// error only, as in Decode.
func Keys(path string, data []byte) ([]string, error) {
	d, err := Parse(path, data)
	if err != nil {
		return nil, err
	}
	if d.root.kind != mapping && d.root.kind != null {
		if err := d.mistakeIn(d.text, d.root.line); err != nil {
			return nil, err
		}
		return nil, d.errorf(d.root.line, "found no keys; use lines such as KEY: VALUE")
	}
	var keys []string
	for _, key := range d.root.keys {
		keys = append(keys, key.text)
	}
	return keys, nil
}

// Line is Document.Line for the document data.
func Line(data []byte, key string) int {
	d, err := Parse("", data)
	if err != nil {
		return 0
	}
	return d.Line(key)
}

// Line returns the line of a value, or 0 if there is none. key is its path, such as hooks.timeout or
// devices[1].
func (d *Document) Line(key string) int { return d.find(key).line }

// Number returns the value of a key as YAML reads a number or a boolean, such as 7 for 007, or "" if it is
// neither. Released versions stored names in this form.
func (d *Document) Number(key string) string {
	if n := d.find(key); n.kind == integer || n.kind == decimal || n.kind == boolean {
		return fmt.Sprint(n.value)
	}
	return ""
}

// IsList reports whether the value of a key is a list.
func (d *Document) IsList(key string) bool { return d.find(key).kind == list }

// Has reports whether a key has a value.
func (d *Document) Has(key string) bool { return d.find(key).kind != null }

// find returns the node at a path, or one without a value and a line.
func (d *Document) find(path string) *node {
	n := d.root
	for part := range strings.FieldsFuncSeq(path, func(r rune) bool { return strings.ContainsRune(".[]", r) }) {
		i := slices.IndexFunc(n.keys, func(key *node) bool { return key.text == part })
		if index, err := strconv.Atoi(part); err == nil && n.kind == list {
			i = index
		}
		if i < 0 || i >= len(n.items) {
			return &node{kind: null}
		}
		n = n.items[i]
	}
	return n
}

// unknownKey returns the error for a key that does not exist, with the nearest one that does.
func (d decoder) unknownKey(key *node) error {
	what := fmt.Sprintf("unknown key %q", key.text)
	switch meant := nearest.Word(folded(key.text), d.known); meant {
	case "":
		if err := d.mistakeIn(d.text, key.line); err != nil && strings.ContainsAny(key.text, " :=") {
			return err
		}
	case key.text:
		what = fmt.Sprintf("the key %q belongs to another part of the file; check its indentation", key.text)
	default:
		what += ", did you mean " + meant
	}
	return d.errorf(key.line, "%s", what)
}

// KeysOf returns the keys of a struct with `yaml` tags, and of the types within it.
func KeysOf(v any) []string { return keysOf(reflect.TypeOf(v), nil) }

// keysOf returns the keys of a type and of the types within it. seen contains the types that are already
// included.
func keysOf(t reflect.Type, seen map[reflect.Type]bool) (keys []string) {
	if seen == nil {
		seen = map[reflect.Type]bool{}
	}
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return keysOf(t.Elem(), seen)
	case reflect.Struct:
	default:
		return nil
	}
	if seen[t] {
		return nil
	}
	seen[t] = true
	for field := range t.Fields() {
		if key, _, _ := strings.Cut(field.Tag.Get("yaml"), ","); key != "" && key != "-" {
			keys = append(keys, key)
		}
		keys = append(keys, keysOf(field.Type, seen)...)
	}
	return slices.Compact(keys)
}
