package version

import (
	"fmt"
	"os"
	"regexp"
	"runtime/debug"
	"strings"
	"testing"
)

func TestABuildHasANumberAndItsCommitIfThatIsKnown(t *testing.T) {
	commit := debug.BuildSetting{Key: "vcs.revision", Value: "794d2ba1234567890123456789012345678901234"}
	modified := func(value string) debug.BuildSetting { return debug.BuildSetting{Key: "vcs.modified", Value: value} }
	for want, got := range map[string]Build{
		"0.12.0-dev":                   newBuild("", nil),
		"0.12.0-dev+794d2ba1":          newBuild("", []debug.BuildSetting{commit, modified("false")}),
		"0.12.0-dev+794d2ba1.modified": newBuild("", []debug.BuildSetting{commit, modified("true")}),
		"0.6.1+794d2ba1":               newBuild("0.6.1", []debug.BuildSetting{commit}),
	} {
		if got.String() != want {
			t.Errorf("the build is %q, want %q", got, want)
		}
	}
}

// The rows of the table of versions have the number, the commit and the feature level.
var tableRow = regexp.MustCompile(`(?m)^\| (\d+\.\d+\.\d+)(-dev)? \| ([^|]+) \| ([^|]+) \|`)

func TestTheTableOfVersionsHasEachReleaseWithItsLevel(t *testing.T) {
	read := func(path string) string {
		text, err := os.ReadFile("../../" + path)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	rows := tableRow.FindAllStringSubmatch(read("docs/reference/upgrades.md"), -1)
	if len(rows) == 0 || rows[0][1]+rows[0][2] != newBuild("", nil).Number || rows[len(rows)-1][1] != First {
		t.Fatalf("the table does not lead from this build to %s: %q", First, rows)
	}
	numbers, levels := map[string]string{}, map[string]string{} // by commit
	for _, row := range rows {
		numbers[row[3]], levels[row[3]] = row[1], row[4]
		if !strings.HasPrefix(row[1], "0.1.") && !strings.Contains(read("CHANGELOG.md"), "\n## Version "+row[1]+"\n") {
			t.Errorf("CHANGELOG.md has no section for %s", row[1])
		}
	}
	for line := range strings.Lines(read("scripts/released") + read("scripts/compat-base")) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		commit := line[:8]
		if numbers[commit] == "" {
			t.Errorf("the table lacks the commit %s", commit)
		}
		var level uint32
		if _, err := fmt.Sscan(levels[commit], &level); err == nil && firstWithLevel[level] != numbers[commit] {
			t.Errorf("messages name %q, but the table has %s", OfLevel(level), numbers[commit])
		}
	}
}
