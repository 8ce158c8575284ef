package tidy

import (
	"cmp"
	"go/ast"
	"slices"
	"strconv"
	"strings"

	"rcd/internal/text/slashpath"
)

// checkImports checks the imports of a package against the layers and the owners.
func checkImports(r *report, name string, files []file) {
	if slashpath.Within(name, "internal") {
		checkInternalImports(r, name, files)
	}
	if isBeside(name) {
		return
	}
	layer, placed := layers[name]
	if !placed {
		r.at(files[0].syntax.Package, "package %q has no layer; give it one in internal/tidy", name)
		return
	}
	for _, f := range files {
		for _, spec := range f.syntax.Imports {
			path := importPath(spec)
			why := ""
			if own, ok := strings.CutPrefix(path, "rcd/"); !ok {
				why = whyNotOwner(path, name, f.test)
			} else if own != name { // else an external test of the package itself
				why = cmp.Or(whyNotLayer(own, layer, f.test), whyNotGroup(own, name, f.test))
			}
			if why != "" {
				r.at(spec.Pos(), "%s may not import %s: %s", name, path, why)
			}
		}
	}
}

// checkInternalImports checks that a package of the top-level internal/ imports only from there,
// whether or not it has a layer. If it has one, its tests can also import from lower layers.
func checkInternalImports(r *report, name string, files []file) {
	for _, f := range files {
		for _, spec := range f.syntax.Imports {
			own, ok := strings.CutPrefix(importPath(spec), "rcd/")
			if !ok || slashpath.Within(own, "internal") {
				continue
			}
			if !f.test || isBeside(name) || isBeside(own) {
				r.at(spec.Pos(), "%s may not import rcd/%s: internal/ imports only from internal/", name, own)
			}
		}
	}
}

func importPath(spec *ast.ImportSpec) string {
	path, _ := strconv.Unquote(spec.Path.Value) // the parser has checked it
	return path
}

// whyNotLayer returns why a file on layer must not import the package rel of this module, or "".
func whyNotLayer(rel string, layer int, test bool) string {
	if isBeside(rel) {
		if test {
			return ""
		}
		return "only tests can import packages outside the layers"
	}
	theirs, ok := layers[rel]
	switch {
	case !ok:
		return "it has no layer"
	case theirs >= layer:
		return "layer " + strconv.Itoa(theirs) + " is not below layer " + strconv.Itoa(layer)
	}
	return ""
}

// whyNotGroup returns why package name must not import the package rel of this module, or "".
func whyNotGroup(rel, name string, test bool) string {
	for _, chain := range groups {
		position := func(path string) int {
			return slices.IndexFunc(chain, func(dir string) bool { return slashpath.Within(path, dir) })
		}
		if own, theirs := position(name), position(rel); !test && own >= 0 && theirs > own {
			return chain[theirs] + " imports " + chain[own] + ", and never the reverse"
		}
	}
	return ""
}

// whyNotOwner returns why package rel must not import path, which is outside the module, or "".
func whyNotOwner(path, rel string, test bool) string {
	if first, _, _ := strings.Cut(path, "/"); !strings.Contains(first, ".") {
		return "" // standard library
	}
	for root, who := range owners {
		if !slashpath.Within(path, root) {
			continue
		}
		if slices.Contains(who, anyone) || slices.Contains(who, rel) || (test && slices.Contains(who, testsOnly)) {
			return ""
		}
		return "it belongs to " + strings.Join(who, ", ")
	}
	return "it has no owner; name one in internal/tidy"
}
