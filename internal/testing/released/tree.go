package released

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

const module = "rcd"

// The promise itself keeps these packages in their places.
const (
	rcPackage     = module + "/cmd/rc"
	rcdPackage    = module + "/cmd/rcd"
	agentPackage  = module + "/agent"
	clientPackage = module + "/client"
)

// aside are the directories about which nothing is promised.
var aside = []string{"jepsen", "bench", "docs", "deploy"}

// tree is the source of one version of the project.
type tree struct {
	dir      string
	packages map[string]*packages.Package // of the module, by path
	// declared has the declarations of functions and methods, and the values of package-level variables.
	declared map[types.Object]code
}

// load reads the tree in dir, as it is built for Linux without cgo.
func load(dir string) (*tree, error) {
	dir, err := filepath.EvalSymlinks(dir) // as in the file names from the go command
	if err != nil {
		return nil, err
	}
	config := &packages.Config{
		Mode:       packages.NeedName,
		Dir:        dir,
		Env:        append(os.Environ(), "GOOS=linux", "CGO_ENABLED=0", "GOWORK=off", "PWD="+dir),
		BuildFlags: []string{"-tags=mcp"},
	}
	all, err := packages.Load(config, "./...")
	if err != nil {
		return nil, fmt.Errorf("list the packages in %q: %w", dir, err)
	}
	var paths []string
	for _, p := range all {
		if isPublic(p.PkgPath) {
			paths = append(paths, p.PkgPath)
		}
	}
	// With NeedDeps, all types come from the source. Otherwise the go command would compile the tree.
	config.Mode |= packages.NeedImports | packages.NeedDeps | packages.NeedSyntax | packages.NeedTypes | packages.NeedTypesInfo
	config.ParseFile = func(files *token.FileSet, name string, text []byte) (*ast.File, error) {
		file, err := parser.ParseFile(files, name, text, parser.SkipObjectResolution)
		if err == nil && !strings.HasPrefix(name, dir+string(filepath.Separator)) {
			removeBodies(file)
		}
		return file, err
	}
	roots, err := packages.Load(config, paths...)
	if err != nil {
		return nil, fmt.Errorf("load the packages in %q: %w", dir, err)
	}
	t := &tree{dir: dir, packages: map[string]*packages.Package{}, declared: map[types.Object]code{}}
	for p := range packages.Postorder(roots) {
		if !inModule(p.PkgPath) {
			// Only its types are needed. Without bodies, it has errors such as unused imports.
			p.Syntax, p.TypesInfo, p.Errors, p.TypeErrors = nil, nil, nil, nil
			continue
		}
		for _, e := range p.Errors {
			err = errors.Join(err, e)
		}
		t.add(p)
	}
	if err != nil {
		return nil, fmt.Errorf("the code in %q does not compile: %w", dir, err)
	}
	return t, nil
}

// removeBodies saves the time for checking the functions of other modules.
func removeBodies(file *ast.File) {
	for _, d := range file.Decls {
		if f, ok := d.(*ast.FuncDecl); ok {
			f.Body = nil
		}
	}
}

func (t *tree) add(p *packages.Package) {
	t.packages[p.PkgPath] = p
	for _, file := range p.Syntax {
		for _, d := range file.Decls {
			if f, ok := d.(*ast.FuncDecl); ok {
				t.declared[p.TypesInfo.Defs[f.Name]] = code{f, p.TypesInfo}
			}
		}
	}
	for _, value := range p.TypesInfo.InitOrder {
		for _, variable := range value.Lhs {
			t.declared[variable] = code{value.Rhs, p.TypesInfo}
		}
	}
}

// only returns a tree with one of the packages.
func (t *tree) only(path string) *tree {
	return &tree{dir: t.dir, packages: map[string]*packages.Package{path: t.packages[path]}, declared: t.declared}
}

func inModule(path string) bool { return path == module || strings.HasPrefix(path, module+"/") }

// isPublic reports whether a package is a program or can be imported, and is not aside.
func isPublic(path string) bool {
	parts := strings.Split(path, "/")
	return inModule(path) && !slices.Contains(parts, "internal") && (len(parts) == 1 || !slices.Contains(aside, parts[1]))
}

func isImportable(p *types.Package) bool { return isPublic(p.Path()) && p.Name() != "main" }

// exportedTypes returns the exported types and aliases of the importable packages, by names such as
// rcd/wire.Job.
func (t *tree) exportedTypes() map[string]*types.TypeName {
	all := map[string]*types.TypeName{}
	for path, p := range t.packages {
		for _, name := range p.Types.Scope().Names() {
			if o, ok := p.Types.Scope().Lookup(name).(*types.TypeName); ok && o.Exported() && isImportable(p.Types) {
				all[path+"."+name] = o
			}
		}
	}
	return all
}

// allCode returns the code of all packages.
func (t *tree) allCode() (all []code) {
	for _, c := range t.declared {
		all = append(all, c)
	}
	return all
}

// codeOf returns the code of a package and of all that it imports from the module, also indirectly.
func (t *tree) codeOf(path string) (all []code) {
	if t.packages[path] == nil {
		return nil
	}
	imported := map[*types.Package]bool{}
	for p := range packages.Postorder([]*packages.Package{t.packages[path]}) {
		imported[p.Types] = true
	}
	for o, c := range t.declared {
		if imported[o.Pkg()] {
			all = append(all, c)
		}
	}
	return all
}

// reachedFrom returns the code of functions and of all that they name, also indirectly. It stops at
// importable packages, which do not belong to one program, and at calls through interfaces.
func (t *tree) reachedFrom(functions ...types.Object) (all []code) {
	seen := map[types.Object]bool{}
	var visit func(o types.Object)
	visit = func(o types.Object) {
		if f, ok := o.(*types.Func); ok {
			o = f.Origin()
		}
		c, ok := t.declared[o]
		if !ok || seen[o] || isImportable(o.Pkg()) {
			return
		}
		seen[o] = true
		all = append(all, c)
		for _, name := range find[*ast.Ident](c) {
			visit(c.Uses[name])
		}
	}
	for _, f := range functions {
		visit(f)
	}
	return all
}

// mainOf returns the function main of a program, or nil.
func (t *tree) mainOf(program string) types.Object {
	if p := t.packages[program]; p != nil {
		return p.Types.Scope().Lookup("main")
	}
	return nil
}
