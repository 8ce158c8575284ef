package gpus

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync"

	"rcd/internal/testing/testbuild"
	"rcd/jepsen/standin"
)

// See package standin.
const (
	LibraryName = standin.LibraryName
	DirVariable = standin.DirVariable
	DefaultDir  = standin.DefaultDir
)

// CompileLibrary is standin.Compile.
func CompileLibrary(out string, without ...string) error { return standin.Compile(out, without...) }

// builds is the directory of what this process has built. TestMain creates and removes it.
var builds string

// libraries has a func() (string, error) for each set of omitted functions.
var libraries sync.Map

// library returns the path of a stand-in, which is compiled once.
func library(without []string) (string, error) {
	compile, _ := libraries.LoadOrStore(strings.Join(without, " "), sync.OnceValues(func() (string, error) {
		dir, err := os.MkdirTemp(builds, "lib")
		if err != nil {
			return "", err
		}
		path := filepath.Join(dir, LibraryName)
		return path, CompileLibrary(path, without...)
	}))
	return compile.(func() (string, error))()
}

var programs = sync.OnceValues(func() (string, error) { return Programs(builds) })

// Programs returns the directory of rc and of an rcd with cgo. It may build or unpack them in builds.
func Programs(builds string) (string, error) {
	if dir := os.Getenv("RC_TEST_GPU_BIN"); dir != "" {
		return filepath.Abs(dir)
	}
	if dir, ok := testbuild.Find(testbuild.Release); ok {
		name := fmt.Sprintf("rc_%s_linux_%s", testbuild.ReleaseVersion, runtime.GOARCH)
		archive := filepath.Join(dir, name+".tar.gz")
		return filepath.Join(builds, name, "bin"), run(exec.Command("tar", "-xzf", archive, "-C", builds, name+"/bin/rc", name+"/bin/rcd"))
	}
	rcd := exec.Command("go", "build", "-ldflags=-extldflags=-Wl,-z,lazy", "-o", filepath.Join(builds, "rcd"), "rcd/cmd/rcd")
	rcd.Env = append(os.Environ(), "CGO_ENABLED=1")
	return builds, errors.Join(run(rcd), testbuild.Program(filepath.Join(builds, "rc"), "rcd/cmd/rc"))
}

func run(cmd *exec.Cmd) error {
	if text, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", cmd, err, text)
	}
	return nil
}
