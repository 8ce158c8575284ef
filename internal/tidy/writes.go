package tidy

import (
	"go/ast"
	"go/types"
)

// hiddenWrites returns the if and switch statements that begin with a call or an assignment that
// their conditions ignore. A reader who skims for conditions would miss that effect.
func hiddenWrites(syntax ast.Node) []ast.Stmt {
	var found []ast.Stmt
	for node := range ast.Preorder(syntax) {
		switch s := node.(type) {
		case *ast.IfStmt:
			if ignores([]ast.Node{s.Cond}, s.Init) {
				found = append(found, s)
			}
		case *ast.SwitchStmt:
			if ignores(switchConditions(s), s.Init) {
				found = append(found, s)
			}
		case *ast.TypeSwitchStmt:
			if ignores([]ast.Node{s.Assign}, s.Init) {
				found = append(found, s)
			}
		}
	}
	return found
}

// switchConditions returns the tag of a switch statement and the expressions of its cases.
func switchConditions(s *ast.SwitchStmt) []ast.Node {
	var conditions []ast.Node
	if s.Tag != nil {
		conditions = append(conditions, s.Tag)
	}
	for _, clause := range s.Body.List {
		for _, expr := range clause.(*ast.CaseClause).List {
			conditions = append(conditions, expr)
		}
	}
	return conditions
}

// ignores reports whether the conditions read none of the values that init assigns. A plain call
// assigns nothing, so it is always ignored.
func ignores(conditions []ast.Node, init ast.Stmt) bool {
	var assigned []ast.Expr
	switch s := init.(type) {
	case nil:
		return false
	case *ast.AssignStmt:
		assigned = s.Lhs
	case *ast.IncDecStmt:
		assigned = []ast.Expr{s.X}
	}
	for _, target := range assigned {
		operand := types.ExprString(target)
		for _, condition := range conditions {
			if operand != "_" && mentions(condition, operand) {
				return false
			}
		}
	}
	return true
}

// mentions reports whether a condition contains an operand, such as "s.count" or "err".
func mentions(condition ast.Node, operand string) bool {
	found := false
	ast.Inspect(condition, func(node ast.Node) bool {
		e, ok := node.(ast.Expr)
		if ok && types.ExprString(e) == operand {
			found = true
		}
		if selector, ok := e.(*ast.SelectorExpr); ok {
			// The field in "r.err" is not the variable err.
			found = found || mentions(selector.X, operand)
			return false
		}
		return !found
	})
	return found
}
