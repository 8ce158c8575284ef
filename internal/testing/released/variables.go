package released

import (
	"go/ast"
	"go/token"
	"go/types"
	"regexp"
	"slices"
	"strings"
)

var (
	variableName = regexp.MustCompile(`^[A-Z][A-Z0-9_]+\*?$`)
	ownVariable  = regexp.MustCompile(`^RCD?_[A-Z0-9_]+$`)
)

// variablesOf returns the variables of rc that a package reads: their names are arguments of calls
// that return a value, except for those of package strings.
func variablesOf(path string) func(*tree) ([]string, error) {
	return func(t *tree) (names []string, err error) {
		for c, call := range find[*ast.CallExpr](t.codeOf(path)...) {
			f := c.callee(call)
			if len(call.Args) == 0 || c.Types[call].IsVoid() {
				continue
			}
			if f != nil && f.Pkg().Path() == "strings" {
				continue
			}
			if name := c.text(call.Args[0]); ownVariable.MatchString(name) {
				names = append(names, name)
			}
		}
		return names, nil
	}
}

// scriptMark is a variable that only the scripts of operators have. It distinguishes the code that
// builds their environment, which would hide the removal of a job's variable with the same name.
const scriptMark = "RC_EVENT"

func jobVariables(t *tree) ([]string, error)    { return agentVariables(t, false), nil }
func scriptVariables(t *tree) ([]string, error) { return agentVariables(t, true), nil }

func agentVariables(t *tree, ofScripts bool) (names []string) {
	for _, c := range t.codeOf(agentPackage) {
		if set := variablesSetBy(c); slices.Contains(set, scriptMark) == ofScripts {
			names = append(names, set...)
		}
	}
	return names
}

// variablesSetByRC returns those of local commands, such as that of rc hold --session.
func variablesSetByRC(t *tree) (names []string, err error) {
	for _, c := range t.codeOf(rcPackage) {
		names = append(names, variablesSetBy(c)...)
	}
	return names, nil
}

// variablesSetBy returns the names in upper case that code adds to a map[string]string, or writes as
// NAME=VALUE.
func variablesSetBy(c code) (names []string) {
	isEnvironment := func(e ast.Expr) bool {
		text := types.Typ[types.String]
		return types.Identical(c.TypeOf(e).Underlying(), types.NewMap(text, text))
	}
	for _, assignment := range find[*ast.AssignStmt](c) {
		for _, target := range assignment.Lhs {
			if element, ok := target.(*ast.IndexExpr); ok && isEnvironment(element.X) {
				names = append(names, valuesOfKey(c, element.Index)...)
			}
		}
	}
	for _, literal := range find[*ast.CompositeLit](c) {
		for _, element := range literal.Elts {
			if pair, ok := element.(*ast.KeyValueExpr); ok && isEnvironment(literal) {
				names = append(names, c.text(pair.Key))
			}
		}
	}
	for _, sum := range find[*ast.BinaryExpr](c) {
		if name, ok := strings.CutSuffix(c.text(sum.X), "="); ok && sum.Op == token.ADD {
			names = append(names, name)
		}
	}
	return slices.DeleteFunc(names, func(name string) bool { return !variableName.MatchString(name) })
}

// valuesOfKey returns the values of a key that is a constant, a constant prefix (as PET_*), or the
// variable of a loop over constants.
func valuesOfKey(c code, key ast.Expr) (values []string) {
	if text := c.text(key); text != "" {
		return []string{text}
	}
	switch key := key.(type) {
	case *ast.BinaryExpr:
		return []string{c.text(key.X) + "*"}
	case *ast.Ident:
		for _, loop := range find[*ast.RangeStmt](c) {
			if variable, ok := loop.Value.(*ast.Ident); ok && c.Defs[variable] == c.Uses[key] {
				values = append(values, texts(c.part(loop.X))...)
			}
		}
	}
	return values
}
