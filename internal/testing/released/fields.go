package released

import (
	"go/ast"
	"go/types"
	"iter"
	"reflect"
	"slices"
	"strings"
)

// fieldsOf returns the fields of a struct with their tags. Other types have none.
func fieldsOf(t types.Type) iter.Seq2[*types.Var, reflect.StructTag] {
	return func(yield func(*types.Var, reflect.StructTag) bool) {
		s, ok := t.Underlying().(*types.Struct)
		for i := 0; ok && i < s.NumFields(); i++ {
			ok = yield(s.Field(i), reflect.StructTag(s.Tag(i)))
		}
	}
}

// field is a value in a JSON or YAML document.
type field struct {
	path string // such as .jobs[].labels.*
	kind string // its type in JSON
}

func (f field) String() string { return f.path + " (" + f.kind + ")" }

// flatten returns the fields that a value of type t has in a format, "json" or "yaml". path leads to
// the value, through the types in outer.
func flatten(format, path string, t types.Type, outer ...types.Type) (all []field) {
	t = pointee(t)
	kind := jsonType(t)
	if path != "" {
		all = append(all, field{path, kind})
	}
	isScalar := kind != "object" && kind != "array"
	if isScalar || slices.Contains(outer, t) {
		return all
	}
	outer = append(slices.Clip(outer), t)
	switch u := t.Underlying().(type) {
	case *types.Map:
		return append(all, flatten(format, path+".*", u.Elem(), outer...)...)
	case interface{ Elem() types.Type }:
		return append(all, flatten(format, path+"[]", u.Elem(), outer...)...)
	}
	for f, tag := range fieldsOf(t) {
		name, rest, _ := strings.Cut(tag.Get(format), ",")
		options := strings.Split(rest, ",")
		embeddedInJSON := format == "json" && f.Embedded()
		if name == "" && (embeddedInJSON || slices.Contains(options, "inline")) {
			all = append(all, flatten(format, path, f.Type(), outer...)...)
			continue
		}
		if name == "" {
			name = f.Name()
		}
		switch {
		case name == "-" || !f.Exported():
		case slices.Contains(options, "string"):
			all = append(all, field{path + "." + name, "string"})
		default:
			all = append(all, flatten(format, path+"."+name, f.Type(), outer...)...)
		}
	}
	return all
}

// jsonType returns the type that encoding/json writes for t, in the terms of JSON Schema.
func jsonType(t types.Type) string {
	if methodOf(t, "MarshalText") != nil {
		return "string"
	}
	if methodOf(t, "MarshalJSON") != nil {
		return "any"
	}
	switch u := t.Underlying().(type) {
	case *types.Struct, *types.Map:
		return "object"
	case *types.Array:
		return "array"
	case *types.Slice:
		if types.Identical(u.Elem(), types.Typ[types.Byte]) {
			return "string"
		}
		return "array"
	case *types.Basic:
		for info, name := range map[types.BasicInfo]string{
			types.IsBoolean: "boolean", types.IsInteger: "integer", types.IsFloat: "number", types.IsString: "string",
		} {
			if u.Info()&info != 0 {
				return name
			}
		}
	}
	return "any"
}

// jsonFields describes the fields of t, each after a prefix.
func jsonFields(prefix string, t types.Type) (names []string) {
	for _, f := range flatten("json", "", t) {
		names = append(names, prefix+" "+f.String())
	}
	return names
}

// typeFields returns the fields of the exported types with JSON tags, which apidiff ignores. They
// include webhooks, events and errors.
func typeFields(t *tree) (names []string, err error) {
	for name, o := range t.exportedTypes() {
		for _, tag := range fieldsOf(o.Type()) {
			if tag.Get("json") != "" {
				names = append(names, jsonFields(name, o.Type())...)
				break
			}
		}
	}
	return names, nil
}

// yamlKeysOf returns the keys of the configuration file of a package: those of the largest type that
// it decodes from YAML. Smaller types are parts of the same file, and would hide a removal.
func yamlKeysOf(path string) func(*tree) ([]string, error) {
	return func(t *tree) (keys []string, err error) {
		var largest []field
		for c, call := range find[*ast.CallExpr](t.codeOf(path)...) {
			if !wraps(c.callee(call), "github.com/goccy/go-yaml") {
				continue
			}
			for _, argument := range call.Args {
				target, ok := c.TypeOf(argument).(*types.Pointer)
				if !ok || !inModuleOrUnnamed(target.Elem()) {
					continue
				}
				if fields := flatten("yaml", "", target); len(fields) > len(largest) {
					largest = fields
				}
			}
		}
		for _, f := range largest {
			keys = append(keys, strings.TrimPrefix(f.path, "."))
		}
		return keys, nil
	}
}

func inModuleOrUnnamed(t types.Type) bool {
	named, ok := types.Unalias(t).(*types.Named)
	if !ok {
		return true
	}
	return named.Obj().Pkg() != nil && inModule(named.Obj().Pkg().Path())
}
