package released

import (
	"errors"
	"fmt"
	"go/ast"
	"go/types"
	"path"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"
)

// grammar is the command line of a program, as kong derives it from the program's structs.
type grammar struct {
	nodes   []*kong.Node // the program itself, and all verbs
	structs []types.Type // of the verbs, by the tag "struct"
}

// grammarTags are the tags that affect which command lines are valid. Others can refer to mappers and
// variables that only the program has.
var grammarTags = []string{"cmd", "arg", "name", "aliases", "short", "env", "enum", "default", "optional", "required", "negatable", "embed", "prefix", "envprefix", "kong"}

// grammarOf finds the struct with verbs that a program passes to kong.
func grammarOf(t *tree, program string) (*grammar, error) {
	for c, call := range find[*ast.CallExpr](t.codeOf(program)...) {
		if !c.calls(call, "github.com/alecthomas/kong.New", "github.com/alecthomas/kong.Must", "github.com/alecthomas/kong.Parse") {
			continue
		}
		g := &grammar{}
		parser, err := kong.New(reflect.New(g.mirror(pointee(c.TypeOf(call.Args[0])))).Interface(), kong.Name(path.Base(program)))
		if err != nil {
			return nil, err
		}
		g.add(parser.Model.Node)
		if len(g.nodes) > 1 {
			return g, nil
		}
	}
	return nil, errors.New("the program passes no struct with verbs to kong")
}

func (g *grammar) add(node *kong.Node) {
	g.nodes = append(g.nodes, node)
	for _, child := range node.Children {
		g.add(child)
	}
}

// mirror returns a struct in which kong finds the same verbs and flags as in t.
func (g *grammar) mirror(t types.Type) reflect.Type {
	var fields []reflect.StructField
	for field, tag := range fieldsOf(t) {
		isPrivate := !field.Exported() && !field.Embedded()
		if isPrivate || tag.Get("kong") == "-" {
			continue
		}
		mirrored := reflect.StructField{Name: field.Name(), Type: mirrorValue(field.Type())}
		var tags []string
		for _, key := range grammarTags {
			if value, ok := tag.Lookup(key); ok {
				tags = append(tags, fmt.Sprintf("%s:%q", key, value))
			}
		}
		_, isVerb := tag.Lookup("cmd")
		_, isEmbedded := tag.Lookup("embed")
		inner := pointee(field.Type())
		switch {
		case isVerb:
			mirrored.Type = g.mirror(inner)
			tags = append(tags, fmt.Sprintf(`struct:"%d"`, len(g.structs)))
			g.structs = append(g.structs, inner)
		case isEmbedded, field.Embedded():
			// reflect cannot create unexported or embedded fields.
			mirrored.Name, mirrored.Type = "Embedded"+field.Name(), g.mirror(inner)
			tags = append(tags, `embed:""`)
		}
		mirrored.Tag = reflect.StructTag(strings.Join(tags, " "))
		fields = append(fields, mirrored)
	}
	return reflect.StructOf(fields)
}

// mirrorValue returns a type that takes as many values as t: none, one or several.
func mirrorValue(t types.Type) reflect.Type {
	switch u := pointee(t).Underlying().(type) {
	case *types.Slice, *types.Map:
		return reflect.TypeFor[[]string]()
	case *types.Basic:
		if u.Kind() == types.Bool {
			return reflect.TypeFor[bool]()
		}
	}
	return reflect.TypeFor[string]()
}

// runOf returns the method that executes a verb, or nil.
func (g *grammar) runOf(node *kong.Node) types.Object {
	i, err := strconv.Atoi(node.Tag.Get("struct"))
	if err != nil {
		return nil
	}
	return methodOf(g.structs[i], "Run")
}

// runs returns the methods that execute the verbs.
func (g *grammar) runs() (all []types.Object) {
	for _, verb := range g.structs {
		all = append(all, methodOf(verb, "Run"))
	}
	return all
}

// spellings returns all ways to write a verb, such as "rc raft log".
func spellings(node *kong.Node) (all []string) {
	if node.Parent == nil {
		return []string{node.Name}
	}
	for _, parent := range spellings(node.Parent) {
		for _, name := range append([]string{node.Name}, node.Aliases...) {
			all = append(all, parent+" "+name)
		}
	}
	return all
}

func verbsOf(program string) func(*tree) ([]string, error) {
	return func(t *tree) (names []string, err error) {
		g, err := grammarOf(t, program)
		if err != nil {
			return nil, err
		}
		for _, node := range g.nodes {
			names = append(names, spellings(node)...)
		}
		for _, verb := range earlyVerbs(t.reachedFrom(t.mainOf(program))) {
			names = append(names, path.Base(program)+" "+verb)
		}
		return names, nil
	}
}

// earlyVerbs returns the verbs that a program handles before kong, such as rcd shim: the constants
// with which it compares an element of os.Args or of args.
func earlyVerbs(program []code) (verbs []string) {
	isArgument := func(e ast.Expr) bool {
		element, ok := e.(*ast.IndexExpr)
		return ok && slices.Contains([]string{"os.Args", "args"}, types.ExprString(element.X))
	}
	for c, comparison := range find[*ast.BinaryExpr](program...) {
		if isArgument(comparison.X) {
			verbs = append(verbs, texts(c.part(comparison.Y))...)
		}
	}
	for c, choice := range find[*ast.SwitchStmt](program...) {
		if !isArgument(choice.Tag) {
			continue
		}
		for _, clause := range choice.Body.List {
			for _, e := range clause.(*ast.CaseClause).List {
				verbs = append(verbs, texts(c.part(e))...)
			}
		}
	}
	return verbs
}

// flagsOf lists each flag with every verb that accepts it, so that a flag can move to a parent.
// Arguments count as flags.
func flagsOf(program string) func(*tree) ([]string, error) {
	return func(t *tree) (names []string, err error) {
		g, err := grammarOf(t, program)
		if err != nil {
			return nil, err
		}
		for _, node := range g.nodes {
			var accepted []string
			for _, flag := range slices.Concat(node.AllFlags(false)...) {
				accepted = append(accepted, formsOfFlag(flag)...)
			}
			for i, argument := range node.Positional {
				accepted = append(accepted, formsOfValue(fmt.Sprintf("argument %d", i+1), argument)...)
			}
			for _, verb := range spellings(node) {
				names = append(names, prefixed(verb+" ", accepted)...)
			}
		}
		return names, nil
	}
}

func formsOfFlag(flag *kong.Flag) (forms []string) {
	names := prefixed("--", append([]string{flag.Name}, flag.Aliases...))
	if flag.Short != 0 {
		names = append(names, "-"+string(flag.Short))
	}
	for _, name := range names {
		forms = append(forms, formsOfValue(name, flag.Value)...)
	}
	if flag.Tag.Negatable != "" {
		forms = append(forms, "--"+flag.Name+", negated")
	}
	return append(forms, prefixed("--"+flag.Name+" from $", flag.Envs)...)
}

func formsOfValue(name string, value *kong.Value) []string {
	if value.IsBool() {
		return []string{name}
	}
	forms := []string{name + " VALUE"}
	if value.IsCumulative() {
		forms = append(forms, name+" VALUE, repeated")
	}
	if value.Enum != "" {
		forms = append(forms, prefixed(name+"=", value.EnumSlice())...)
	}
	return forms
}
