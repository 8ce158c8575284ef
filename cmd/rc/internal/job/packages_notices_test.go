package job

import (
	"fmt"
	"strings"
	"testing"

	"rcd/cmd/rc/internal/local/python"
	"rcd/internal/jobenv/packagelist"
)

func TestNotesAboutPackagesFitATerminal(t *testing.T) {
	plan := python.PackagePlan{LeftOut: []python.LeftOut{{Name: "private", Reason: strings.Repeat("has a long reason ", 9)}}}
	for i := range 300 {
		plan.Undeclared = append(plan.Undeclared, packagelist.Package{Name: fmt.Sprint("package-", i)})
	}
	notes := packageNotes(plan, "/p")
	plan.CompareOnly = strings.Repeat("a long reason ", 9)
	notes = append(notes, packageNotes(plan, "/p")...)
	if len(notes) != 4 {
		t.Fatalf("got %d notes, want 4", len(notes))
	}
	for _, note := range notes {
		lines := strings.Split("rc: "+note.Message().Lines(), "\n")
		for _, line := range lines {
			if len(line) > 80 || len(lines) > 10 {
				t.Errorf("one of %d lines has %d columns: %s", len(lines), len(line), line)
			}
		}
	}
}
