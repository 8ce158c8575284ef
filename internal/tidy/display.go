package tidy

import (
	"go/ast"
	"go/types"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

// checkDisplay checks that Apply reaches no declaration in displayFiles. Otherwise a change of what
// users see would change the digests of old logs. It does not follow calls through interfaces.
func checkDisplay(r *report, p *packages.Package) {
	unvisited := declarations(p)
	var todo []ast.Node
	for o, declaration := range unvisited {
		if o.Name() == "Apply" {
			todo = append(todo, declaration)
		}
	}
	for ; len(todo) > 0; todo = todo[1:] {
		for n := range ast.Preorder(todo[0]) {
			name, _ := n.(*ast.Ident)
			o := p.TypesInfo.Uses[name]
			if f, ok := o.(*types.Func); ok {
				o = f.Origin()
			}
			if unvisited[o] == nil {
				continue
			}
			file := filepath.Base(r.fset.Position(o.Pos()).Filename)
			if slices.ContainsFunc(displayFiles, func(prefix string) bool { return strings.HasPrefix(file, prefix) }) {
				r.at(n.Pos(), "Apply reaches %s in %s, which is for display; give the rule its own declaration", o.Name(), file)
				continue
			}
			todo = append(todo, unvisited[o])
			delete(unvisited, o)
		}
	}
}

// declarations returns the functions, methods, constants and variables at the top level of a package.
func declarations(p *packages.Package) map[types.Object]ast.Node {
	all := map[types.Object]ast.Node{}
	for _, f := range p.Syntax {
		ast.Inspect(f, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				all[p.TypesInfo.Defs[n.Name]] = n
			case *ast.ValueSpec:
				for _, name := range n.Names {
					all[p.TypesInfo.Defs[name]] = n
				}
			default:
				return true
			}
			return false
		})
	}
	delete(all, nil) // of code that does not compile
	return all
}
