package tidy

import (
	"errors"
	"fmt"
	"go/ast"
	"go/types"
	"os"

	"golang.org/x/tools/go/packages"
	"golang.org/x/tools/go/types/typeutil"

	"rcd/internal/text/slashpath"
)

// checkPure checks that a package uses no clock, randomness, I/O, goroutine, float or map order.
func checkPure(r *report, name string, files []file) error {
	for _, f := range files {
		if f.ignored && !f.test {
			r.at(f.syntax.Package, "a build tag makes replicas differ")
		}
	}
	loaded, err := packages.Load(&packages.Config{
		Dir: r.dir, Fset: r.fset,
		Mode: packages.NeedName | packages.NeedFiles | packages.NeedSyntax | packages.NeedTypes | packages.NeedTypesInfo,
		// The user's tags and workspace must not affect the result. Other flags stay, so that the
		// packages are not compiled again.
		Env: append(os.Environ(), "GOWORK=off"), BuildFlags: []string{"-tags=", "-mod=readonly"},
	}, "./"+name)
	if err != nil {
		return fmt.Errorf("load %s: %w", name, err)
	}
	for _, p := range loaded {
		for _, e := range p.Errors {
			err = errors.Join(err, e)
		}
		v := &pureVisitor{report: r, info: p.TypesInfo, sorted: map[ast.Node]bool{}}
		for _, f := range p.Syntax {
			v.imports(f)
			ast.Inspect(f, v.visit)
		}
		checkDisplay(r, p)
	}
	return err
}

type pureVisitor struct {
	report *report
	info   *types.Info
	// sorted contains calls whose result is sorted at once, so that the map order has no effect.
	sorted map[ast.Node]bool
}

func (v *pureVisitor) imports(f *ast.File) {
	for _, spec := range f.Imports {
		for _, root := range impureImports {
			if path := importPath(spec); slashpath.Within(path, root) {
				v.report.at(spec.Pos(), "import of %s: the state machine must not use a clock, randomness, I/O or the environment", path)
			}
		}
	}
}

func (v *pureVisitor) visit(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.GoStmt:
		v.report.at(n.Pos(), "go statement: Apply must use one goroutine")
	case *ast.SelectStmt:
		v.report.at(n.Pos(), "select statement: its choice is random")
	case *ast.RangeStmt:
		if canBeMap(v.info.TypeOf(n.X)) {
			v.report.at(n.Pos(), "range over a map: its order differs between replicas; use slices.Sorted(maps.Keys(m)) or a sorted table")
		}
	case *ast.CallExpr:
		v.call(n)
	case *ast.Ident:
		if o := v.info.Uses[n]; o != nil && o.Pkg() != nil && o.Pkg().Path() == "time" && o.Parent() == o.Pkg().Scope() && impureTime[o.Name()] {
			v.report.at(n.Pos(), "time.%s: use the time stamp of the entry", o.Name())
		}
		if o := v.info.Defs[n]; o != nil && isFloat(o.Type()) {
			v.report.at(n.Pos(), "%s has the type %s: floats are not the same on every machine", n.Name, o.Type())
		}
	}
	if e, ok := n.(ast.Expr); ok {
		if t := v.info.Types[e].Type; t != nil && isFloat(t) {
			v.report.at(n.Pos(), "an expression of type %s: floats are not the same on every machine", t)
		}
	}
	return true
}

func (v *pureVisitor) call(n *ast.CallExpr) {
	f, ok := typeutil.Callee(v.info, n).(*types.Func)
	if !ok {
		return
	}
	switch f.FullName() {
	case "slices.Sorted", "slices.SortedFunc", "slices.SortedStableFunc":
		v.sorted[ast.Unparen(n.Args[0])] = true
	case "maps.Keys", "maps.Values", "maps.All":
		if !v.sorted[n] {
			v.report.at(n.Pos(), "unsorted iteration of a map: its order differs between replicas; pass it to slices.Sorted")
		}
	}
}

// canBeMap reports whether t is a map or a type parameter.
func canBeMap(t types.Type) bool {
	switch t.(type) {
	case nil:
		return false
	case *types.TypeParam:
		return true
	}
	_, ok := t.Underlying().(*types.Map)
	return ok
}

func isFloat(t types.Type) bool {
	b, ok := t.Underlying().(*types.Basic)
	return ok && b.Info()&(types.IsFloat|types.IsComplex) != 0
}
