package yamlconf

import (
	"encoding"
	"errors"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"rcd/internal/text/typed"
)

// Decode stores the document in v, a pointer to a struct with `yaml` tags. It rejects unknown keys.
// Missing keys do not change v, so v can contain defaults.
//
// The type of a field determines how its value is read. A string is the text as it was typed, also 007
// or 12.10. Durations, booleans and integers with the tag unit:"bytes" have the grammars of package typed.
func (d *Document) Decode(v any) error {
	return decoder{Document: d, known: KeysOf(v)}.top(v)
}

// decoder stores nodes in Go values. That of the library would convert 12.10 to a number before it
// stores it in a string, and reports no line for errors in values.
type decoder struct {
	*Document
	loose bool     // unknown keys are ignored
	known []string // all keys, for suggestions
}

// unmarshaler is a type with several forms. It calls decode with a pointer for each one that it tries.
type unmarshaler interface {
	UnmarshalYAML(decode func(any) error) error
}

func (d decoder) top(v any) error {
	if d.root.kind == text {
		if err := d.mistakeIn(d.text, d.root.line); err != nil {
			return err
		}
	}
	return d.value(d.root, reflect.ValueOf(v).Elem())
}

// at adds the line of n to an error that has none.
func (d decoder) at(n *node, err error) error {
	if err == nil || errors.As(err, new(*Error)) {
		return err
	}
	return d.errorf(n.line, "%v", err)
}

func (d decoder) mistyped(n *node, expected kind) error {
	return d.errorf(n.line, "found %s, expected %s", n.kind, expected)
}

func (n *node) scalar() bool { return n.kind != list && n.kind != mapping }

func (d decoder) value(n *node, to reflect.Value) error {
	if n.kind == null {
		return nil
	}
	switch to := to.Addr().Interface().(type) {
	case unmarshaler:
		return d.at(n, to.UnmarshalYAML(func(v any) error { return d.value(n, reflect.ValueOf(v).Elem()) }))
	case encoding.TextUnmarshaler:
		if !n.scalar() {
			return d.mistyped(n, text)
		}
		return d.at(n, to.UnmarshalText([]byte(n.text)))
	case *any:
		*to = n.plain()
		return nil
	}
	switch to.Kind() {
	case reflect.Pointer:
		if to.IsNil() {
			to.Set(reflect.New(to.Type().Elem()))
		}
		return d.value(n, to.Elem())
	case reflect.Struct:
		return d.fields(n, to)
	case reflect.Map:
		return d.pairs(n, to)
	case reflect.Slice:
		if n.kind != list {
			return d.mistyped(n, list)
		}
		to.Set(reflect.MakeSlice(to.Type(), len(n.items), len(n.items)))
		for i, item := range n.items {
			if err := d.value(item, to.Index(i)); err != nil {
				return err
			}
		}
		return nil
	}
	return d.at(n, d.single(n, to))
}

// single stores a scalar.
func (d decoder) single(n *node, to reflect.Value) error {
	isDuration := to.Type() == reflect.TypeFor[time.Duration]()
	switch {
	case !n.scalar() && isDuration:
		return d.mistyped(n, "a duration")
	case !n.scalar() && to.Kind() == reflect.String:
		return d.mistyped(n, text)
	case !n.scalar() && to.Kind() == reflect.Bool:
		return d.mistyped(n, boolean)
	case isDuration:
		value, err := typed.Duration(n.text)
		to.SetInt(int64(value))
		return err
	case to.Kind() == reflect.String:
		to.SetString(n.text)
		return nil
	case to.Kind() == reflect.Bool:
		value, err := typed.Bool(n.text)
		to.SetBool(value)
		return err
	}
	value, ok := n.number()
	switch {
	case !ok && to.CanFloat():
		return d.mistyped(n, decimal)
	case !ok:
		return d.mistyped(n, integer)
	case to.CanFloat():
		to.SetFloat(value)
		return nil
	case to.CanInt() && math.Abs(value) <= math.MaxInt64:
		to.SetInt(int64(min(value, math.Nextafter(math.MaxInt64, 0))))
	case to.CanUint() && value >= 0 && value < math.MaxUint64:
		to.SetUint(uint64(value))
	default:
		return d.errorf(n.line, "%.40s is out of range", n.text)
	}
	if value != math.Trunc(value) || thousands().MatchString(n.text) {
		d.Noticef(n.line, "%.40s is read as %.0f; write a whole number, without a decimal point", n.text, math.Trunc(value))
	}
	return nil
}

// thousands matches a number whose point may separate thousands.
var thousands = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[1-9][0-9]{0,2}\.[0-9]{3}$`) })

// number returns the value of a number, which can be in quotes. A leading zero does not make it octal.
func (n *node) number() (float64, bool) {
	if value, err := strconv.ParseFloat(strings.ReplaceAll(n.text, "_", ""), 64); err == nil {
		return value, !math.IsNaN(value) && !math.IsInf(value, 0)
	}
	switch value := n.value.(type) { // such as 0x10
	case uint64:
		return float64(value), true
	case int64:
		return float64(value), true
	}
	return 0, false
}

// bytes stores a size, or a plain number.
func (d decoder) bytes(n *node, to reflect.Value) error {
	if _, plain := n.number(); plain || n.kind == null || !n.scalar() {
		return d.value(n, to)
	}
	size, err := typed.Size(n.text)
	to.SetInt(size)
	return d.at(n, err)
}

func (d decoder) pairs(n *node, to reflect.Value) error {
	if n.kind != mapping {
		return d.mistyped(n, mapping)
	}
	to.Set(reflect.MakeMap(to.Type()))
	for i, name := range n.keys {
		key, value := reflect.New(to.Type().Key()).Elem(), reflect.New(to.Type().Elem()).Elem()
		if err := d.value(name, key); err != nil {
			return err
		}
		if err := d.value(n.items[i], value); err != nil {
			return err
		}
		if n.items[i].kind == null && value.Kind() == reflect.String {
			d.Noticef(name.line, `%.40q has no value; write KEY: VALUE with a space, and put a value that contains a comma or is null in quotes`, name.text)
		}
		to.SetMapIndex(key, value)
	}
	return nil
}

func (d decoder) fields(n *node, to reflect.Value) error {
	if n.kind != mapping {
		return d.mistyped(n, mapping)
	}
	for i, key := range n.keys {
		field, value, ok := fieldOf(to, key.text)
		if exact, _, _ := strings.Cut(field.Tag.Get("yaml"), ","); exact != key.text {
			// A loose file gets no error that names the right spelling, so its key must not be ignored.
			ok = ok && d.loose && !slices.ContainsFunc(n.keys, func(other *node) bool { return other.text == exact })
		}
		var err error
		switch {
		case !ok && d.loose:
		case !ok:
			err = d.unknownKey(key)
		case field.Tag.Get("unit") == "bytes":
			err = d.bytes(n.items[i], value)
		default:
			err = d.value(n.items[i], value)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// fieldOf returns the field of a struct, or of one that is inline in it, for a key in any spelling.
func fieldOf(of reflect.Value, key string) (reflect.StructField, reflect.Value, bool) {
	for field, value := range of.Fields() {
		name, option, _ := strings.Cut(field.Tag.Get("yaml"), ",")
		if option == "inline" {
			if field, value, ok := fieldOf(value, key); ok {
				return field, value, true
			}
		} else if name != "" && name != "-" && folded(name) == folded(key) {
			return field, value, true
		}
	}
	return reflect.StructField{}, reflect.Value{}, false
}

// folded returns a key in lower case, with underscores between its words.
func folded(key string) string { return strings.ToLower(strings.ReplaceAll(key, "-", "_")) }

// plain returns the value of a node by the rules of YAML.
func (n *node) plain() any {
	switch n.kind {
	case list:
		items := make([]any, len(n.items))
		for i, item := range n.items {
			items[i] = item.plain()
		}
		return items
	case mapping:
		pairs := make(map[string]any, len(n.keys))
		for i, key := range n.keys {
			pairs[key.text] = n.items[i].plain()
		}
		return pairs
	}
	return n.value
}
