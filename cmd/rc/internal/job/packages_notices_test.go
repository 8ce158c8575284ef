package job

import (
	"fmt"
	"strings"
	"testing"

	"rcd/cmd/rc/internal/python"
	"rcd/internal/packagelist"
	"rcd/internal/textfmt"
)

func TestNotesAboutPackagesFitATerminal(t *testing.T) {
	plan := python.PackagePlan{LeftOut: []python.LeftOut{{Name: "private", Reason: strings.Repeat("has a long reason ", 9)}}}
	for i := range 300 {
		plan.Undeclared = append(plan.Undeclared, packagelist.Package{Name: fmt.Sprint("package-", i)})
	}
	notes := packageNotes(plan, "/p")
	plan.CompareOnly = strings.Repeat("a long reason ", 9)
	notes = append(notes, packageNotes(plan, "/p")...)
	notes = append(notes, PackageNote{Event: Warning{Text: oldHostsText([]string{"box:gpu0"}, "")}})
	if len(notes) != 5 {
		t.Fatalf("got %d notes, want 5", len(notes))
	}
	for _, note := range notes {
		lines := strings.Split("rc: "+textfmt.StepsBelow(note.String()), "\n")
		for _, line := range lines {
			if len(line) > 80 || len(lines) > 10 {
				t.Errorf("one of %d lines has %d columns: %s", len(lines), len(line), line)
			}
		}
	}
}

func TestOnlyOldHostsThatMayRunTheJobAreNamed(t *testing.T) {
	old := []string{"one:gpu0", "one:gpu1", "two:gpu0"}
	for chosen, want := range map[string]string{"": "one, two", "two:gpu0,two:gpu1": "two", "new:gpu0": ""} {
		_, rest, _ := strings.Cut(oldHostsText(old, chosen), textfmt.Step)
		if got, _, _ := strings.Cut(rest, textfmt.Step); got != want {
			t.Errorf("a job on %q is warned of %q, want %q", chosen, got, want)
		}
	}
}
