package install

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// wheelFor returns the wheel of a release whose name contains a platform. It must be in SHA256SUMS.
func wheelFor(t *testing.T, dist, platform string) string {
	t.Helper()
	wheels, err := filepath.Glob(filepath.Join(dist, "rc_gpu_client-"+version+"-py3-none-*"+platform+"*.whl"))
	if err != nil || len(wheels) != 1 || !strings.Contains(sums(t, dist), "  "+filepath.Base(wheels[0])+"\n") {
		t.Fatalf("want one wheel for %s with a checksum, got %q: %v", platform, wheels, err)
	}
	return wheels[0]
}

// labIndex returns the URL of an index with a wheel. An index has a directory for the project, with a page
// that links to its files.
func labIndex(t *testing.T, wheel string) string {
	t.Helper()
	project := filepath.Join(t.TempDir(), "rc-gpu-client")
	page := `<!DOCTYPE html><a href="file://` + wheel + `">wheel</a>`
	if err := errors.Join(os.Mkdir(project, 0o755), os.WriteFile(filepath.Join(project, "index.html"), []byte(page), 0o644)); err != nil {
		t.Fatal(err)
	}
	return "file://" + filepath.Dir(project)
}

// checkInstaller installs the client from a file and from an index, and removes it each time. The function
// installer runs pip or pipx, which puts programs in the directory bin.
func checkInstaller(t *testing.T, bin string, installer func(args ...string)) {
	t.Helper()
	if err := built(); err != nil {
		t.Fatal(err)
	}
	wheel := wheelFor(t, releases, "linux")
	for _, args := range [][]string{{"install", wheel}, {"install", "--index-url", labIndex(t, wheel), "rc-gpu-client"}} {
		installer(args...)
		if out := run(t, bin, filepath.Join(bin, "rc"), "version", "--client"); !strings.Contains(out, " "+version) {
			t.Errorf("after %q, rc prints %q", args, out)
		}
		if _, err := exec.LookPath(filepath.Join(bin, "rc-mcp")); err != nil {
			t.Errorf("after %q: %v", args, err)
		}
		installer("uninstall", "rc-gpu-client")
		if left, _ := filepath.Glob(filepath.Join(bin, "rc*")); len(left) > 0 {
			t.Fatalf("after %q, uninstall has left %q", args, left)
		}
	}
}

func TestPipInstallsAndRemovesTheClient(t *testing.T) {
	const python = "/usr/bin/python3"
	if exec.Command(python, "-c", "import ensurepip").Run() != nil {
		t.Skip("needs Debian's python3-venv")
	}
	dir := t.TempDir()
	run(t, dir, python, "-m", "venv", "venv")
	bin := filepath.Join(dir, "venv", "bin")
	checkInstaller(t, bin, func(args ...string) {
		if args[0] == "uninstall" {
			args = append(args, "--yes")
		}
		run(t, dir, filepath.Join(bin, "pip"), append([]string{"--isolated", "--disable-pip-version-check", "--no-cache-dir"}, args...)...)
	})
}

func TestPipxInstallsAndRemovesTheClient(t *testing.T) {
	const pipx = "/usr/bin/pipx"
	if _, err := exec.LookPath(pipx); err != nil {
		t.Skip("needs Debian's pipx")
	}
	dir := t.TempDir()
	bin := filepath.Join(dir, "bin")
	// pipx first tries to upgrade its own pip. With an empty index, it continues without the network.
	env := []string{
		"-i", "PATH=" + bin + ":/usr/bin:/bin", "HOME=" + dir, "PIPX_BIN_DIR=" + bin, "PIP_CONFIG_FILE=" + os.DevNull,
		"PIP_INDEX_URL=file://" + t.TempDir(), "PIP_DISABLE_PIP_VERSION_CHECK=1", pipx,
	}
	checkInstaller(t, bin, func(args ...string) { run(t, dir, "env", slices.Concat(env, args)...) })
}
