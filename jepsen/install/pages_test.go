package install

import (
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"rcd/docs"
	"rcd/internal/testing/exe"
)

// skipCompiler puts a go in PATH that writes empty files instead of rc and rcd, and a cross compiler.
func skipCompiler(t *testing.T) {
	t.Helper()
	programs := t.TempDir()
	compiler, err := exec.LookPath("go")
	if err == nil {
		err = exe.Write(filepath.Join(programs, "go"), fmt.Sprintf(`#!/bin/sh
case $* in *./cmd/*) ;; *) exec '%s' "$@" ;; esac
while [ "$1" != -o ]; do shift; done
: >"$2" && chmod +x "$2"
`, compiler))
	}
	if err == nil { // scripts/release only checks that it succeeds
		err = exe.Write(filepath.Join(programs, "aarch64-linux-gnu-gcc"), "#!/bin/sh\ncat >/dev/null\n")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", programs+":"+os.Getenv("PATH"))
}

func TestPagesOfArchivesNeedNothingElseWithoutSayingSo(t *testing.T) {
	skipCompiler(t)
	dir := t.TempDir()
	if err := release(dir, otherSystems...); err != nil {
		t.Fatal(err)
	}
	archives, err := filepath.Glob(filepath.Join(dir, "rc_"+version+"_*"))
	if err != nil || len(archives) != len(otherSystems) {
		t.Fatalf("archives: %v, %v", archives, err)
	}
	for _, archive := range archives {
		t.Run(filepath.Base(archive), func(t *testing.T) {
			files, links := contents(t, archive), 0
			for name, text := range files {
				if path.Ext(name) != ".md" {
					continue
				}
				links += checkLinks(t, files, name)
				if found := sourceCode.Find(text); found != nil && (name == "README.md" || !strings.Contains(string(text), "clone of")) {
					t.Errorf("%s names %q, which needs a clone", name, found)
				}
			}
			if links < 100 {
				t.Errorf("only %d links were found", links)
			}
			readme := string(files["README.md"])
			if _, has := files["bin/rcd"]; has != (len(docs.Commands(readme, "rcd")) > 0) || len(docs.Commands(readme, "rc")) == 0 {
				t.Errorf("the README does not show the programs of the archive:\n%s", readme)
			}
		})
	}
}

var (
	sourceCode = regexp.MustCompile(`scripts/\w+|go (run|test) \./\w+`)
	link       = regexp.MustCompile(`\]\(([^)\s:#]*)#?([^)\s:]*)\)`)
	heading    = regexp.MustCompile(`(?m)^#+ (.*)$`)
	notInSlug  = regexp.MustCompile("[^a-z0-9 _-]")
)

// checkLinks checks that the links of a page lead to files and headings in its archive, and returns their number.
func checkLinks(t *testing.T, files map[string][]byte, name string) int {
	t.Helper()
	links := link.FindAllStringSubmatch(string(files[name]), -1)
	for _, l := range links {
		target, anchor := path.Join(path.Dir(name), l[1]), l[2]
		if l[1] == "" {
			target = name
		}
		exists := slices.ContainsFunc(slices.Collect(maps.Keys(files)), func(file string) bool {
			return file == target || strings.HasPrefix(file, target+"/")
		})
		hasHeading := slices.ContainsFunc(heading.FindAllStringSubmatch(string(files[target]), -1), func(h []string) bool {
			return strings.ReplaceAll(notInSlug.ReplaceAllString(strings.ToLower(h[1]), ""), " ", "-") == anchor
		})
		deadAnchor := anchor != "" && !hasHeading
		if !exists || deadAnchor {
			t.Errorf("%s has the dead link %s", name, l[0])
		}
	}
	return len(links)
}

func TestChecksumsCoverOnlyTheWheelsOfTheirVersion(t *testing.T) {
	skipCompiler(t)
	dist := t.TempDir()
	wheels := map[string]bool{version: true, version + "rc1": false, version + ".1": false, version + "+lab": false}
	name := func(version string) string { return "rc_gpu_client-" + version + "-py3-none-win_amd64.whl" }
	for version := range wheels {
		if err := os.WriteFile(filepath.Join(dist, name(version)), nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if err := release(dist, "darwin/arm64"); err != nil {
		t.Fatal(err)
	}
	wheelFor(t, dist, "macosx")
	for version, want := range wheels {
		if got := strings.Contains(sums(t, dist), name(version)); got != want {
			t.Errorf("SHA256SUMS has the wheel of %s: %t, want %t", version, got, want)
		}
	}
}
