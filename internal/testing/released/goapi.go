package released

import (
	"errors"
	"go/types"
	"slices"
	"strings"

	"golang.org/x/exp/apidiff"
)

// goChanges returns the incompatible changes of the importable packages.
func goChanges(released, current *tree) ([]string, error) {
	var changes []string
	compared := 0
	for path, before := range released.packages {
		if !isImportable(before.Types) {
			continue
		}
		compared++
		after := current.packages[path]
		if after == nil || !isImportable(after.Types) {
			changes = append(changes, "Go package is gone: "+path)
			continue
		}
		for _, change := range apidiff.Changes(before.Types, after.Types).Changes {
			if !change.Compatible {
				changes = append(changes, goChange(path, change.Message))
			}
		}
	}
	if compared == 0 {
		return nil, errors.New("found no importable package in the released commit")
	}
	currentTypes := current.exportedTypes()
	for name, before := range released.exportedTypes() {
		if after := currentTypes[name]; after != nil {
			changes = slices.Concat(changes, addedMethods(before, after), lostMembers(before, after))
		}
	}
	return sorted(changes), nil
}

func goChange(path, message string) string { return "Go API of " + path + ": " + message }

// addedMethods returns the new methods of an interface, in the words of apidiff. That misses them if
// the interface has moved or has an unexported method.
func addedMethods(before, after *types.TypeName) (changes []string) {
	now, ok := after.Type().Underlying().(*types.Interface)
	if !ok || !types.IsInterface(before.Type()) {
		return nil
	}
	for method := range now.Methods() {
		if method.Exported() && methodOf(before.Type(), method.Name()) == nil {
			changes = append(changes, goChange(before.Pkg().Path(), before.Name()+"."+method.Name()+": added"))
		}
	}
	return changes
}

// lostMembers compares the content of a type that is now an alias. apidiff only reports that it has
// moved, so the excuse for that would hide all later changes.
func lostMembers(before, after *types.TypeName) (changes []string) {
	if !after.IsAlias() {
		return nil
	}
	retained := members(after.Type())
	for _, member := range members(before.Type()) {
		if !slices.Contains(retained, member) {
			changes = append(changes, goChange(before.Pkg().Path(), before.Name()+" has lost its "+member))
		}
	}
	return changes
}

// members describes the exported methods and fields of a type.
func members(t types.Type) (all []string) {
	for receiver, what := range map[types.Type]string{t: "method ", types.NewPointer(t): "pointer method "} {
		for method := range types.NewMethodSet(receiver).Methods() {
			if method.Obj().Exported() {
				all = append(all, what+method.Obj().Name()+" "+shortType(method.Type()))
			}
		}
	}
	switch u := t.Underlying().(type) {
	case *types.Interface:
	case *types.Struct:
		for field := range u.Fields() {
			if field.Exported() {
				all = append(all, "field "+field.Name()+" "+shortType(field.Type()))
			}
		}
	default:
		all = append(all, "underlying type "+shortType(u))
	}
	return all
}

// shortType describes a type without the names of parameters and of the module's packages.
func shortType(t types.Type) string {
	f, ok := t.(*types.Signature)
	if !ok {
		return types.TypeString(t, func(p *types.Package) string {
			if inModule(p.Path()) {
				return ""
			}
			return p.Name()
		})
	}
	list := func(variables *types.Tuple) string {
		var all []string
		for v := range variables.Variables() {
			all = append(all, shortType(v.Type()))
		}
		return strings.Join(all, ", ")
	}
	parameters := list(f.Params())
	if f.Variadic() {
		parameters += "..."
	}
	return "func(" + parameters + ") (" + list(f.Results()) + ")"
}

// methodOf returns a method of t or of a pointer to it, or nil.
func methodOf(t types.Type, name string) types.Object {
	o, _, _ := types.LookupFieldOrMethod(t, true, nil, name)
	if _, ok := o.(*types.Func); !ok {
		return nil
	}
	return o
}
