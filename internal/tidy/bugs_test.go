package tidy

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

var (
	testFunc  = regexp.MustCompile(`(?m)^func (Test\w+)\(`)
	namedTest = regexp.MustCompile("`(Test\\w+)`")
)

// TestBugsHaveTheirTests: each test that jepsen/BUGS.md names exists, and each bug is listed once.
func TestBugsHaveTheirTests(t *testing.T) {
	root := filepath.Join("..", "..")
	tests := map[string]bool{}
	err := filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || !strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		for _, m := range testFunc.FindAllSubmatch(text, -1) {
			tests[string(m[1])] = true
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(root, "jepsen", "BUGS.md"))
	if err != nil {
		t.Fatal(err)
	}
	bugs := map[string]bool{}
	for line := range strings.Lines(string(text)) {
		bug, rest, isRow := strings.Cut(line, " | ")
		if !isRow {
			continue
		}
		if bugs[bug] {
			t.Errorf("listed twice: %s", bug)
		}
		bugs[bug] = true
		for _, m := range namedTest.FindAllStringSubmatch(rest, -1) {
			if !tests[m[1]] {
				t.Errorf("%s does not exist: %s", m[1], bug)
			}
		}
	}
}

// Running all these commands takes half an hour, so this only checks their arguments.
func TestCommandsOfBugsNameTestsOfTheirCommits(t *testing.T) {
	root := filepath.Join("..", "..")
	text, err := os.ReadFile(filepath.Join(root, "jepsen", "BUGS.md"))
	if err != nil {
		t.Fatal(err)
	}
	commands := regexp.MustCompile(`scripts/show-bug (\w+) (\S+) (\w+)`).FindAllStringSubmatch(string(text), -1)
	if len(commands) == 0 {
		t.Fatal("no command was found")
	}
	if !slices.ContainsFunc(commands, func(m []string) bool { return exec.Command("git", "cat-file", "-e", m[1]).Run() == nil }) {
		t.Skip("it needs the history of the repository")
	}
	if out, _ := exec.Command("git", "rev-parse", "--is-shallow-repository").Output(); string(out) == "true\n" {
		t.Skip("it needs the whole history of the repository")
	}
	for _, m := range commands {
		if out, err := exec.Command("git", "-C", root, "grep", "-qF", "func "+m[3]+"(", m[1], "--", m[2]).CombinedOutput(); err != nil {
			t.Errorf("%s: %v %s", m[0], err, out)
		}
	}
}
