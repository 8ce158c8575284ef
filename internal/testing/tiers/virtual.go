package tiers

import (
	"go/ast"
	"slices"
)

// virtualNames returns the top-level names of files whose code can reach package synctest, directly or through
// helpers. It compares names without types, so it can return too many, but never too few.
func virtualNames(files []*ast.File) map[string]bool {
	users := map[string][]string{} // the top-level names whose declarations mention a name
	for _, file := range files {
		ast.Inspect(file, func(node ast.Node) bool {
			var declared []string
			switch node := node.(type) {
			case *ast.FuncDecl:
				declared = []string{node.Name.Name}
			case *ast.ValueSpec:
				for _, name := range node.Names {
					declared = append(declared, name.Name)
				}
			default:
				return true
			}
			for part := range ast.Preorder(node) {
				if name, ok := part.(*ast.Ident); ok {
					users[name.Name] = append(users[name.Name], declared...)
				}
			}
			return false
		})
	}
	virtual := map[string]bool{}
	for next := slices.Clone(users["synctest"]); len(next) > 0; next = next[1:] {
		if name := next[0]; !virtual[name] {
			virtual[name] = true
			next = append(next, users[name]...)
		}
	}
	return virtual
}
