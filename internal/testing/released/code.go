package released

import (
	"go/ast"
	"go/constant"
	"go/types"
	"iter"
	"slices"
	"strings"

	"golang.org/x/tools/go/types/typeutil"
)

// code is a function, or a part of one, or the value of a variable.
type code struct {
	node ast.Node
	*types.Info
}

// find returns the nodes of type N, each with the code that contains it.
func find[N ast.Node](all ...code) iter.Seq2[code, N] {
	return func(yield func(code, N) bool) {
		for _, c := range all {
			for node := range ast.Preorder(c.node) {
				if n, ok := node.(N); ok && !yield(c, n) {
					return
				}
			}
		}
	}
}

// part returns a node inside c.
func (c code) part(node ast.Node) code { return code{node, c.Info} }

// text returns the value of a constant string, or "" for any other expression.
func (c code) text(e ast.Expr) string {
	if value := c.Types[e].Value; value != nil && value.Kind() == constant.String {
		return constant.StringVal(value)
	}
	return ""
}

// texts returns the constant strings that the code uses, in the order of the source.
func texts(all ...code) (found []string) {
	for c, e := range find[ast.Expr](all...) {
		if text := c.text(e); text != "" {
			found = append(found, text)
		}
	}
	return found
}

// callee returns the function or method that is called, without type arguments, or nil.
func (c code) callee(call *ast.CallExpr) *types.Func {
	if f, ok := typeutil.Callee(c.Info, call).(*types.Func); ok && f.Pkg() != nil {
		return f.Origin()
	}
	return nil
}

// calls reports whether call calls one of the functions, which have names such as os.Exit.
func (c code) calls(call *ast.CallExpr, names ...string) bool {
	f := c.callee(call)
	return f != nil && slices.Contains(names, f.FullName())
}

// typeArguments returns those of a call of a generic function, or of a method of a generic type.
func (c code) typeArguments(call *ast.CallExpr) []types.Type {
	f := c.callee(call)
	for _, name := range find[*ast.Ident](c.part(call.Fun)) {
		used, ok := c.Uses[name].(*types.Func)
		if !ok || used.Origin() != f {
			continue
		}
		if receiver := used.Signature().Recv(); receiver != nil {
			if named, ok := pointee(receiver.Type()).(*types.Named); ok {
				return slices.Collect(named.TypeArgs().Types())
			}
		}
		return slices.Collect(c.Instances[name].TypeArgs.Types())
	}
	return nil
}

// parameterAt returns the parameter that receives argument i of a call.
func parameterAt(f *types.Func, i int) *types.Var {
	all := f.Signature().Params()
	return all.At(min(i, all.Len()-1))
}

// pointee returns the type to which t points, or t if it is not a pointer.
func pointee(t types.Type) types.Type {
	if p, ok := types.Unalias(t).(*types.Pointer); ok {
		return pointee(p.Elem())
	}
	return types.Unalias(t)
}

// wraps reports whether f belongs to a package of the module that imports a library.
func wraps(f *types.Func, library string) bool {
	return f != nil && inModule(f.Pkg().Path()) &&
		slices.ContainsFunc(f.Pkg().Imports(), func(p *types.Package) bool { return strings.HasPrefix(p.Path(), library) })
}
