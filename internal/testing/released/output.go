package released

import (
	"go/ast"
	"go/types"
	"path"
	"regexp"
	"slices"

	"github.com/alecthomas/kong"
)

// outputOf returns the JSON fields that each verb with --output prints, and those that main prints
// for all verbs, such as errors. The names of the Go types do not matter.
func outputOf(program string) func(*tree) ([]string, error) {
	return func(t *tree) (names []string, err error) {
		g, err := grammarOf(t, program)
		if err != nil {
			return nil, err
		}
		encoders := t.encoders()
		common := t.reachedFrom(t.mainOf(program))
		names = encoders.fields(path.Base(program), common)
		for _, node := range g.nodes[1:] {
			if !slices.ContainsFunc(slices.Concat(node.AllFlags(false)...), func(f *kong.Flag) bool { return f.Name == "output" }) {
				continue
			}
			own := without(t.reachedFrom(g.runOf(node)), common)
			for _, verb := range spellings(node) {
				names = append(names, encoders.fields(verb, own)...)
			}
		}
		return names, nil
	}
}

// encoders are the functions of the module that encode a value of their caller's choice as JSON.
type encoders map[*types.Func]bool

func (t *tree) encoders() encoders {
	found := encoders{}
	for more := true; more; {
		more = false
		for o, c := range t.declared {
			f, ok := o.(*types.Func)
			if !ok || found[f] || !acceptsAnyType(f.Signature()) {
				continue
			}
			for _, call := range find[*ast.CallExpr](c) {
				if found.encodes(c, call) {
					found[f], more = true, true
				}
			}
		}
	}
	return found
}

func acceptsAnyType(f *types.Signature) bool {
	return f.TypeParams().Len() > 0 || f.RecvTypeParams().Len() > 0 || slices.ContainsFunc(slices.Collect(f.Params().Variables()), isAny)
}

func isAny(parameter *types.Var) bool {
	i, ok := types.Unalias(parameter.Type()).(*types.Interface)
	return ok && i.Empty()
}

func (e encoders) encodes(c code, call *ast.CallExpr) bool {
	return e[c.callee(call)] || c.calls(call, "encoding/json.Marshal", "encoding/json.MarshalIndent", "(*encoding/json.Encoder).Encode")
}

// formattedField matches a field in a format string, as in `"age_ms":%d`.
var formattedField = regexp.MustCompile(`"(\w+)":(%\w)`)

// fields returns the fields of all values that the code of a verb encodes.
func (e encoders) fields(verb string, all []code) (names []string) {
	for c, call := range find[*ast.CallExpr](all...) {
		if !e.encodes(c, call) {
			continue
		}
		for _, t := range c.typeArguments(call) {
			names = append(names, jsonFields(verb, t)...)
		}
		for i, argument := range call.Args {
			if !isAny(parameterAt(c.callee(call), i)) {
				continue
			}
			names = append(names, jsonFields(verb, c.TypeOf(argument))...)
			for _, pair := range find[*ast.KeyValueExpr](c.part(argument)) {
				if key := c.text(pair.Key); key != "" { // of a map
					names = append(names, verb+" "+field{"." + key, jsonType(pointee(c.TypeOf(pair.Value)))}.String())
				}
			}
		}
	}
	for _, text := range texts(all...) {
		for _, match := range formattedField.FindAllStringSubmatch(text, -1) {
			names = append(names, verb+" "+field{"." + match[1], match[2]}.String())
		}
	}
	return names
}
