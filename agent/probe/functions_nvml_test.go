//go:build cgo && linux

package probe

import (
	"bytes"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/NVIDIA/go-nvml/pkg/nvml"

	"rcd/internal/testing/await"
	"rcd/jepsen/standin"
)

// missingVariable names the function that the library of a child process lacks.
const missingVariable = "RC_TEST_MISSING_FUNCTION"

// The dynamic linker ends a process that calls a missing function, so each case needs its own.
func TestEachFunctionOfTheLibraryMayBeMissing(t *testing.T) {
	if missing := os.Getenv(missingVariable); missing != "" {
		callEverything(t, missing)
		return
	}
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, standin.LibraryName)
	if err := standin.Compile(path); err != nil {
		t.Fatal(err)
	}
	library, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	// A switch, a peer and a split GPU lead to the remaining calls. The first wait for an event fails.
	for file, text := range map[string]string{"gpu0/nvlinks": "1 -2", "gpu1/mig": "1", "return.nvmlDeviceGetRemappedRows": "3", "return.nvmlEventSetWait_v2": "3"} {
		if err := errors.Join(os.MkdirAll(filepath.Join(dir, filepath.Dir(file)), 0o700), os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	var names []string
	for _, name := range regexp.MustCompile(`\x00(nvml\w+)`).FindAllSubmatch(library, -1) {
		names = append(names, string(name[1]))
	}
	slices.Sort(names)
	if names = slices.Compact(names); len(names) < 30 {
		t.Fatalf("the library has only %v", names)
	}
	for _, name := range names {
		// Another name in the table of symbols takes much less time than the compiler.
		if err := os.WriteFile(path, bytes.ReplaceAll(library, []byte(name+"\x00"), []byte("X"+name[1:]+"\x00")), 0o600); err != nil {
			t.Fatal(err)
		}
		child := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		child.Env = []string{missingVariable + "=" + name, "LD_LIBRARY_PATH=" + dir, standin.DirVariable + "=" + dir, "GORACE=atexit_sleep_ms=0"}
		if out, err := child.CombinedOutput(); err != nil {
			t.Errorf("without %s: %v\n%s", name, err, out)
		}
	}
}

func callEverything(t *testing.T, missing string) {
	ctx, cancel := context.WithTimeout(t.Context(), await.Timeout)
	defer cancel()
	n := NVIDIA().(*NVML)
	gpus, err := n.GPUs(ctx)
	if slices.Contains(required, strings.TrimSuffix(missing, "_v2")) {
		if !errors.Is(err, ErrNotInstalled) {
			t.Errorf("a required function: %v", err)
		}
		return
	}
	if err != nil || len(gpus) != 2 || gpus[0].Err != nil || gpus[1].Err != nil {
		t.Fatalf("%+v, %v", gpus, err)
	}
	uuids := []string{gpus[0].UUID}
	for _, part := range gpus[1].Instances {
		uuids = append(uuids, part.UUID)
	}
	for _, uuid := range uuids {
		if u, err := n.Use(ctx, uuid); err != nil || u.TotalBytes == 0 || u.Unlisted != strings.HasPrefix(missing, "nvmlDeviceGetComputeRunning") {
			t.Errorf("use of %s: %+v, %v", uuid, u, err)
		}
		if s, err := n.State(ctx, uuid); err != nil || (uuid == uuids[0] && s.Measured == (missing == "nvmlDeviceGetUtilizationRates")) {
			t.Errorf("state of %s: %+v, %v", uuid, s, err)
		}
		if err := n.Watch(ctx, uuid, nil); !errors.Is(err, ErrNoEvents) {
			t.Errorf("events of %s: %v", uuid, err)
		}
	}
	if _, err := n.Use(ctx, "GPU-of-another-host"); !errors.Is(err, ErrUnknown) {
		t.Errorf("another GPU: %v", err)
	}
	n.applyCheck(nvml.ERROR_LIB_RM_VERSION_MISMATCH) // closes the driver
}
