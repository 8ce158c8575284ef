package install

import (
	"flag"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"rcd/internal/testing/tiers"
)

var long = flag.Bool("install.long", false, "also follow the runbooks and check the archives for other systems")

// needsLong skips a test that takes minutes.
func needsLong(t *testing.T) {
	if !*long {
		t.Skip("it takes minutes; run it with -install.long")
	}
}

func TestMain(m *testing.M) {
	var err error
	if releases, err = os.MkdirTemp("", "rc-release-"); err != nil {
		panic(err)
	}
	code := tiers.Run(m)
	os.RemoveAll(releases)
	os.Exit(code)
}

func TestAReleaseIsReproducible(t *testing.T) {
	if err := built(); err != nil {
		t.Fatal(err)
	}
	second := t.TempDir()
	if err := release(second, "linux/"+runtime.GOARCH); err != nil {
		t.Fatal(err)
	}
	if a, b := sums(t, releases), sums(t, second); a != b || !strings.Contains(a, "rc_"+version+"_linux_"+runtime.GOARCH+".tar.gz") {
		t.Errorf("two builds differ:\n%s%s", a, b)
	}
}

func sums(t *testing.T, dir string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(dir, "SHA256SUMS"))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestAReleaseContainsWhatTheDocumentationNames(t *testing.T) {
	dir := unpacked(t)
	for _, name := range []string{
		"LICENSE", "README.md", "CHANGELOG.md", "SECURITY.md", "bin/rc-mcp", "completion/rc.bash", "docs/reference/install.md", "deploy/compose.yaml",
		"deploy/monitoring/alerts.yaml", "deploy/systemd/rcd-agent.service", "deploy/systemd/rcd-jobs.service", "deploy/systemd/rcd-serve.service",
	} {
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
			t.Error(err)
		}
	}
	checkPackages(t, releases, dir, runtime.GOARCH)
	for _, command := range [][]string{{"rc", "version", "--client"}, {"rcd", "version"}, {"rcd-static", "version"}} {
		if out := run(t, dir, filepath.Join(dir, "bin", command[0]), command[1:]...); !strings.Contains(out, " "+version) {
			t.Errorf("%s prints %q", command[0], out)
		}
	}
}
