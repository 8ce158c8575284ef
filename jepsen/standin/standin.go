// Package standin compiles mocks of NVIDIA's libnvidia-ml.so.1, libcuda.so.1 and nvidia-smi. Tests
// control the mocks by writing small files. The package requires a C compiler.
//
// Start with testdata/nvml.c. Driver in jepsen/internal/gpus writes the files.
package standin

import (
	_ "embed"
	"errors"
	"fmt"
	"go/build"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
)

const (
	// LibraryName is the name under which rcd looks for the library.
	LibraryName = "libnvidia-ml.so.1"
	// CUDAName is the name under which programs look for CUDA.
	CUDAName = "libcuda.so.1"
	// DirVariable is the environment variable with the directory that controls the library.
	// Without it, the library reads DefaultDir.
	DirVariable = "RC_TEST_NVML"
	DefaultDir  = "/run/nvml-stand-in"
)

//go:embed testdata/nvml.c
var source string

//go:embed testdata/cuda.c
var cudaSource string

//go:embed testdata/contexts.c
var contextsSource string

//go:embed testdata/smi.c
var smiSource string

// Compile writes the stand-in to the file out. It lacks the functions without, as the library
// of an old driver does.
func Compile(out string, without ...string) error {
	return compile(source, out, DefaultDir, without, "-shared")
}

// CompileCUDA is Compile for the stand-in for CUDA. It always reads the directory dir, such as DefaultDir.
func CompileCUDA(out, dir string, without ...string) error {
	return compile(cudaSource, out, dir, without, "-shared")
}

// CompileDriver writes both libraries and nvidia-smi to the directory out. They read the directory dir.
func CompileDriver(out, dir string) error {
	return errors.Join(
		compile(source, filepath.Join(out, LibraryName), dir, nil, "-shared"),
		CompileCUDA(filepath.Join(out, CUDAName), dir),
		compile(source+smiSource, filepath.Join(out, "nvidia-smi"), dir, nil),
	)
}

func compile(source, out, dir string, without []string, flags ...string) error {
	headers, err := headerDir()
	if err != nil {
		return err
	}
	args := append(flags, "-fPIC", "-pthread", "-I"+headers, fmt.Sprintf("-DSTATE_DIR=%q", dir), "-o", out)
	for _, function := range without {
		if !Has(function) {
			return fmt.Errorf("the stand-in has no function %q", function)
		}
		args = append(args, "-D"+function+"=omitted_"+function)
	}
	cc := exec.Command("cc", append(args, "-x", "c", "-")...)
	cc.Stdin = strings.NewReader(contextsSource + source)
	if text, err := cc.CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w\n%s", cc, err, text)
	}
	return nil
}

// Has reports whether a stand-in has a function.
func Has(function string) bool { return strings.Contains(source+cudaSource, " "+function+"(") }

// headerDir returns the directory of nvml.h in the module cache.
var headerDir = sync.OnceValues(func() (string, error) {
	const module = "github.com/NVIDIA/go-nvml"
	if dir, _ := exec.Command("go", "list", "-f", "{{.Dir}}", "-e", module+"/pkg/nvml").Output(); len(dir) > 1 {
		return strings.TrimSpace(string(dir)), nil
	}
	// scripts/test lets no test run the go command.
	cache := os.Getenv("GOMODCACHE")
	if cache == "" {
		cache = filepath.Join(filepath.SplitList(build.Default.GOPATH)[0], "pkg/mod")
	}
	dir, err := os.Getwd()
	for ; err == nil && dir != "/"; dir = filepath.Dir(dir) {
		text, _ := os.ReadFile(filepath.Join(dir, "go.mod"))
		if version := regexp.MustCompile(module + ` (\S+)`).FindSubmatch(text); version != nil {
			return filepath.Join(cache, "github.com/!n!v!i!d!i!a/go-nvml@"+string(version[1]), "pkg/nvml"), nil
		}
	}
	return "", errors.Join(fmt.Errorf("no go.mod above the working directory requires %s", module), err)
})
