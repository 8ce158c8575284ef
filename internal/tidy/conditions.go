package tidy

import (
	"go/ast"
	"go/token"
)

// ambiguousConditions returns the position of each && that is an operand of || without parentheses.
// The reverse nesting cannot occur, because && has the higher precedence.
func ambiguousConditions(syntax ast.Node) []token.Pos {
	var found []token.Pos
	for node := range ast.Preorder(syntax) {
		or, ok := node.(*ast.BinaryExpr)
		if !ok || or.Op != token.LOR {
			continue
		}
		for _, operand := range []ast.Expr{or.X, or.Y} {
			if and, ok := operand.(*ast.BinaryExpr); ok && and.Op == token.LAND {
				found = append(found, and.OpPos)
			}
		}
	}
	return found
}
