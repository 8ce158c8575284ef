package tidy

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// A PID may belong to another process when it is signalled. Only agent/proc sends signals to PIDs,
// after it has compared the start time. os.Process does the same for a child that has not been
// waited for.
func TestOnlyProcSignalsByPid(t *testing.T) {
	seen := 0
	eachCall(t, "agent", func(path, pkg, name string, call *ast.CallExpr) string {
		if strings.HasSuffix(path, "_test.go") || pkg != "unix" && pkg != "syscall" || !slices.Contains([]string{"Kill", "Tgkill", "PidfdSendSignal"}, name) {
			return ""
		}
		if seen++; filepath.Dir(path) == filepath.Join("agent", "proc") {
			return ""
		}
		return "sends a signal to a PID; use proc.Signal or proc.KillTree"
	})
	if seen == 0 {
		t.Error("no call was found")
	}
}

// Only internal/testing/exe writes programs for tests: one that has just been written may be impossible to run.
func TestProgramsOfTestsCanBeRun(t *testing.T) {
	seen := 0
	eachCall(t, ".", func(path, pkg, name string, call *ast.CallExpr) string {
		if pkg != "os" || name != "WriteFile" {
			return ""
		}
		alone := []string{"cmd/rc/internal/slurm/runner/private_linux.go", "agent/setupenv/python.go"} // no goroutine forks while they write
		if seen++; slices.Contains(alone, filepath.ToSlash(path)) {
			return ""
		}
		if mode, ok := call.Args[2].(*ast.BasicLit); ok {
			if bits, err := strconv.ParseUint(mode.Value, 0, 32); err != nil || bits&0o111 != 0 {
				return "writes a program; use exe.Write"
			}
		}
		return ""
	})
	if seen == 0 {
		t.Error("no call was found")
	}
}

// The functions of math/rand have another seed in each run, so a failure would not repeat.
func TestTestsHaveFixedSeeds(t *testing.T) {
	seen := 0
	eachCall(t, ".", func(path, pkg, name string, _ *ast.CallExpr) string {
		if pkg != "rand" || !strings.HasSuffix(path, "_test.go") || strings.Contains(path, "testdata") {
			return ""
		}
		if seen++; strings.HasPrefix(name, "New") || name == "Text" { // Text is for unique names
			return ""
		}
		return "has a new seed in each run; use seed.Rand"
	})
	if seen == 0 {
		t.Error("no call was found")
	}
}

// eachCall reports the text that fault returns for the calls of functions of other packages below a directory of the project.
func eachCall(t *testing.T, dir string, fault func(path, pkg, name string, call *ast.CallExpr) string) {
	t.Helper()
	root := filepath.Join("..", "..")
	fset := token.NewFileSet()
	err := filepath.WalkDir(filepath.Join(root, dir), func(file string, d fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(file, ".go") {
			return err
		}
		f, err := parser.ParseFile(fset, file, nil, 0)
		if err != nil {
			return err
		}
		path, err := filepath.Rel(root, file)
		ast.Inspect(f, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok {
				return true
			}
			if f, ok := call.Fun.(*ast.SelectorExpr); ok {
				if pkg, ok := f.X.(*ast.Ident); ok {
					if text := fault(path, pkg.Name, f.Sel.Name, call); text != "" {
						t.Errorf("%s: %s", fset.Position(n.Pos()), text)
					}
				}
			}
			return true
		})
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
