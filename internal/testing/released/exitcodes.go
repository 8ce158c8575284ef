package released

import (
	"go/ast"
	"go/constant"
	"go/types"
	"strings"
)

// exitCodesOf returns the constants that a program passes to os.Exit, and those in main and its verbs
// whose name or type contains "exit".
func exitCodesOf(program string) func(*tree) ([]string, error) {
	return func(t *tree) (codes []string, err error) {
		g, err := grammarOf(t, program)
		if err != nil {
			return nil, err
		}
		own := t.reachedFrom(append(g.runs(), t.mainOf(program))...)
		for c, call := range find[*ast.CallExpr](own...) {
			if c.calls(call, "os.Exit") {
				codes = append(codes, t.integers(c, call.Args[0])...)
			}
		}
		for c, e := range find[ast.Expr](own...) {
			if isInteger(c, e) && strings.Contains(strings.ToLower(types.ExprString(e)+" "+c.TypeOf(e).String()), "exit") {
				codes = append(codes, c.Types[e].Value.String())
			}
		}
		return codes, nil
	}
}

// integers returns the value of a constant, or the constants that a called function of the program
// returns.
func (t *tree) integers(c code, e ast.Expr) (values []string) {
	if isInteger(c, e) {
		return []string{c.Types[e].Value.String()}
	}
	call, ok := e.(*ast.CallExpr)
	if !ok {
		return nil
	}
	f := c.callee(call)
	body, ok := t.declared[f]
	if !ok || isImportable(f.Pkg()) {
		return nil
	}
	for _, statement := range find[*ast.ReturnStmt](body) {
		if len(statement.Results) == 1 && isInteger(body, statement.Results[0]) {
			values = append(values, body.Types[statement.Results[0]].Value.String())
		}
	}
	return values
}

func isInteger(c code, e ast.Expr) bool {
	value := c.Types[e].Value
	return value != nil && value.Kind() == constant.Int
}
