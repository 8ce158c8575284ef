package install

import (
	"debug/elf"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"rcd/jepsen/internal/gpus"
)

const (
	crossCompiler = "aarch64-linux-gnu-gcc"
	crossRoot     = "/usr/aarch64-linux-gnu" // has Debian's C library for arm64
	// glibcMinor is that of the version 2.34, which docs/reference/install.md names.
	glibcMinor = 34
)

// pathWith returns a directory for PATH with links to programs: name → program.
func pathWith(t *testing.T, programs map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, program := range programs {
		path, err := exec.LookPath(program)
		if err != nil {
			t.Skipf("it needs %s", program)
		}
		if err := os.Symlink(path, filepath.Join(dir, name)); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestTheArchiveForARM64ListsGPUs(t *testing.T) {
	needsLong(t)
	if runtime.GOARCH == "arm64" {
		t.Skip("the tests of jepsen/internal/gpus run this archive without an emulator")
	}
	tools := pathWith(t, map[string]string{"cc": crossCompiler, "qemu": "qemu-aarch64"})
	dir, second := t.TempDir(), t.TempDir()
	if err := errors.Join(release(dir, "linux/arm64"), release(second, "linux/arm64")); err != nil {
		t.Fatal(err)
	}
	if a, b := sums(t, dir), sums(t, second); a != b {
		t.Errorf("two builds differ:\n%s%s", a, b)
	}
	name := "rc_" + version + "_linux_arm64"
	run(t, dir, "tar", "-xzf", name+".tar.gz")
	rcd := filepath.Join(dir, name, "bin", "rcd")
	checkGlibc(t, rcd)
	checkPackages(t, dir, filepath.Join(dir, name), "arm64")

	t.Setenv("PATH", tools+":"+os.Getenv("PATH")) // the stand-in is compiled with cc
	if err := gpus.CompileLibrary(filepath.Join(dir, gpus.LibraryName)); err != nil {
		t.Fatal(err)
	}
	config := filepath.Join(dir, "agent.yaml")
	text := fmt.Sprintf("controllers: [127.0.0.1:1]\nhost: box\ndata_dir: %q\nrun_as: %d\ndevices: auto\n", filepath.Join(dir, "data"), os.Getuid())
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	driver := gpus.NewDriver(t)
	list := func(uuids ...string) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), filepath.Join(tools, "qemu"), "-L", crossRoot, "-E", "LD_LIBRARY_PATH="+dir, rcd, "agent", "devices", "--config", config)
		cmd.Env = []string{"HOME=" + dir, gpus.DirVariable + "=" + driver.Dir}
		out, err := cmd.CombinedOutput()
		for _, uuid := range uuids {
			if err != nil || !strings.Contains(string(out), uuid) {
				t.Errorf("rcd agent devices does not list %s: %v\n%s", uuid, err, out)
			}
		}
	}
	list(driver.UUID(0), driver.UUID(1))
	driver.Jetson()
	list(strings.TrimPrefix(driver.UUID(0), "GPU-"))
}

// checkGlibc fails the test if a program needs a newer C library than the documentation says.
func checkGlibc(t *testing.T, program string) {
	t.Helper()
	f, err := elf.Open(program)
	if err != nil {
		t.Fatal(err)
	}
	symbols, err := f.ImportedSymbols()
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	for _, s := range symbols {
		text, _, _ := strings.Cut(strings.TrimPrefix(s.Version, "GLIBC_2."), ".")
		if minor, err := strconv.Atoi(text); err == nil && minor > glibcMinor {
			t.Errorf("%s needs %s", s.Name, s.Version)
		}
	}
}

// Without the compiler, the build would succeed, and its rcd would find no GPU.
func TestAReleaseWithoutTheCrossCompilerNamesItsPackage(t *testing.T) {
	system, wanted := "linux/arm64", "gcc-aarch64-linux-gnu"
	if runtime.GOARCH == "arm64" {
		system, wanted = "linux/amd64", "gcc-x86-64-linux-gnu"
	}
	t.Setenv("PATH", pathWith(t, map[string]string{"bash": "bash", "go": "go", "dirname": "dirname", "mktemp": "mktemp", "rm": "rm"}))
	if err := release(t.TempDir(), system); err == nil || !strings.Contains(err.Error(), wanted) {
		t.Errorf("%v", err)
	}
}
