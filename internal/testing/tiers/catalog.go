package tiers

import (
	"bytes"
	"context"
	"encoding/json"
	"go/ast"
	"go/doc"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// module is the prefix of the import paths of the project.
const module = "rcd/"

// A catalog contains the top-level tests of each package, by the directory of the package.
type catalog map[string][]test

// A test is a function that go test runs: a test, a fuzz target with its seeds, or an example.
type test struct {
	name, file string
	cgo        bool // it does not exist without cgo
	virtual    bool // it can use the virtual time of testing/synctest
}

// listTests returns all tests of the module in the working directory, without compiling anything.
func listTests(ctx context.Context) (catalog, error) {
	tests := catalog{}
	for _, cgo := range []bool{false, true} {
		text, err := goCommand(ctx, cgo, "list", "-find", "-json=ImportPath,Dir,TestGoFiles,XTestGoFiles", "./...")
		if err != nil {
			return nil, err
		}
		for packages := json.NewDecoder(bytes.NewReader(text)); packages.More(); {
			var p struct {
				ImportPath, Dir           string
				TestGoFiles, XTestGoFiles []string
			}
			if err := packages.Decode(&p); err != nil {
				return nil, err
			}
			pkg := strings.TrimPrefix(p.ImportPath, module)
			found, err := testsIn(p.Dir, slices.Concat(p.TestGoFiles, p.XTestGoFiles))
			if err != nil {
				return nil, err
			}
			for _, t := range found {
				if !cgo || !slices.ContainsFunc(tests[pkg], func(other test) bool { return other.file == t.file && !other.cgo }) {
					t.cgo = cgo
					tests[pkg] = append(tests[pkg], t)
				}
			}
		}
	}
	return tests, nil
}

// testsInDir returns the tests in the files of a directory, whatever their build constraints.
// Unlike listTests, it does not need the go command.
func testsInDir(dir string) ([]test, error) {
	files, err := fs.Glob(os.DirFS(dir), "[^._]*_test.go") // Go ignores the other names
	if err != nil {
		return nil, err
	}
	return testsIn(dir, files)
}

// testsIn returns the tests in files of one directory.
func testsIn(dir string, files []string) ([]test, error) {
	parsed := make([]*ast.File, len(files))
	for i, file := range files {
		var err error
		if parsed[i], err = parser.ParseFile(token.NewFileSet(), filepath.Join(dir, file), nil, parser.ParseComments); err != nil {
			return nil, err
		}
	}
	virtual := virtualNames(parsed)
	var tests []test
	for i, file := range files {
		for _, name := range testNames(parsed[i]) {
			tests = append(tests, test{name: name, file: file, virtual: virtual[name]})
		}
	}
	return tests, nil
}

// testName matches what go test accepts as the name of a test or a fuzz target.
var testName = regexp.MustCompile(`^(Test|Fuzz)($|\P{Ll})`)

func testNames(file *ast.File) (names []string) {
	for _, decl := range file.Decls {
		if f, ok := decl.(*ast.FuncDecl); ok && f.Recv == nil && f.Name.Name != "TestMain" && testName.MatchString(f.Name.Name) {
			names = append(names, f.Name.Name)
		}
	}
	for _, e := range doc.Examples(file) {
		if e.Output != "" || e.EmptyOutput { // go test only compiles the others
			names = append(names, "Example"+e.Name)
		}
	}
	return names
}
