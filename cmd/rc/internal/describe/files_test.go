package describe

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"rcd/wire"
)

func TestJobShowsTheCommitAndTheDirectoryOfItsFiles(t *testing.T) {
	job := wire.Job{ID: "j-3", Kind: "job", State: "running", DeviceID: "box:gpu0", Directory: "/files/j-3", Bundle: &wire.Bundle{Commit: "abc123", Modified: true}}
	var details strings.Builder
	if err := PrintJob(&details, &JobDescription{JobView: wire.JobView{Job: job}}, time.Time{}, false); err != nil {
		t.Fatal(err)
	}
	want := regexp.MustCompile(`(?s)abc123 \(modified\).*/files/j-3`)
	for _, text := range []string{details.String(), FilesSummary(&job)} {
		if !want.MatchString(text) {
			t.Errorf("%q does not match %s", text, want)
		}
	}
}

func TestTerminalGetsOnlyTheLargestFiles(t *testing.T) {
	list := FileList{Files: make([]ListedFile, 100)}
	for short, lines := range map[bool]int{false: 1 + 100, true: 1 + shortList + 1} {
		var out strings.Builder
		if err := list.Print(&out, short); err != nil || strings.Count(out.String(), "\n") != lines {
			t.Errorf("short %t: %v, want %d lines:\n%s", short, err, lines, &out)
		}
	}
}
