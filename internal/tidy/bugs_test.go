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
	bugs := map[string]bool{}
	for line := range strings.Lines(readBugs(t)) {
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

// showBug matches a command with its commit, package, test function and optional patch.
var showBug = regexp.MustCompile("scripts/show-bug (\\w+) (\\S+) (\\w+)[^ `]*(?: ([\\w-]+))?`")

func readBugs(t *testing.T) string {
	text, err := os.ReadFile(filepath.Join("..", "..", "jepsen", "BUGS.md"))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestEachBugCanBeShown(t *testing.T) {
	text := readBugs(t)
	otherWay := regexp.MustCompile(`\(put back: |\(broken: |to see it: |^\| (earlier )?bug \|`)
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, "| ") && !showBug.MatchString(line) && !otherWay.MatchString(line) {
			t.Errorf("no command shows this bug: %s", line)
		}
	}
	patches, err := os.ReadDir(filepath.Join("..", "..", "jepsen", "testdata", "bugs"))
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range patches {
		if !strings.Contains(text, " "+strings.TrimSuffix(p.Name(), ".patch")+"`") {
			t.Errorf("no command uses %s", p.Name())
		}
	}
}

// commandsOfBugs returns the matches of showBug. It skips the test without the history of the repository.
func commandsOfBugs(t *testing.T) [][]string {
	commands := showBug.FindAllStringSubmatch(readBugs(t), -1)
	if len(commands) == 0 {
		t.Fatal("no command was found")
	}
	if !slices.ContainsFunc(commands, func(m []string) bool { return exec.Command("git", "cat-file", "-e", m[1]).Run() == nil }) {
		t.Skip("it needs the history of the repository")
	}
	if out, _ := exec.Command("git", "rev-parse", "--is-shallow-repository").Output(); string(out) == "true\n" {
		t.Skip("it needs the whole history of the repository")
	}
	return commands
}

// Running all these commands takes more than an hour, so this only checks their arguments.
func TestCommandsOfBugsNameTestsOfTheirCommits(t *testing.T) {
	index := filepath.Join(t.TempDir(), "index")
	for _, m := range commandsOfBugs(t) {
		checks := [][]string{{"grep", "-qF", "func " + m[3] + "(", m[1], "--", m[2]}}
		if m[4] != "" {
			checks = append(checks, []string{"read-tree", m[1]}, []string{"apply", "--cached", "--check", "jepsen/testdata/bugs/" + m[4] + ".patch"})
		}
		for _, args := range checks {
			git := exec.Command("git", args...)
			git.Dir, git.Env = filepath.Join("..", ".."), append(os.Environ(), "GIT_INDEX_FILE="+index)
			if out, err := git.CombinedOutput(); err != nil {
				t.Errorf("%s: git %s: %v %s", m[0], args[0], err, out)
			}
		}
	}
}

func TestShowBugRunsATestWithAndWithoutItsBug(t *testing.T) {
	patch := "first-thread-of-root"
	if os.Getuid() == 0 {
		patch = "first-thread-environment-only"
	}
	commands := commandsOfBugs(t)
	m := commands[slices.IndexFunc(commands, func(m []string) bool { return m[4] == patch })]
	if out, err := exec.Command(filepath.Join("..", "..", "scripts", "show-bug"), m[1:]...).CombinedOutput(); err != nil {
		t.Errorf("%s: %v\n%s", m[0], err, out)
	}
}
