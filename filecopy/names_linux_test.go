package filecopy

import (
	"os"
	"strings"
	"testing"

	"rcd/internal/testing/exfat"
)

func TestNoFileGetsTheContentsOfAnotherOnADiskThatIgnoresCase(t *testing.T) {
	disk := exfat.Disk(t)
	if disk == "" {
		return
	}
	from := t.TempDir()
	copied, omitted := []string{"N10.csv", "Out/a", "z"}, []string{"n10.csv", "out/a", "what?.png", "12:30/log"}
	for _, name := range append(omitted, copied...) {
		write(t, from+"/"+name, name, 0o644)
	}
	for _, way := range []string{"pull", "push"} { // the second one finds the files of the first
		var notes strings.Builder
		r := mustCopy(t, way, from+"/", disk+"/dst", Options{Note: func(line string) { notes.WriteString(line + "\n") }})
		if want := len(omitted) + 2; r.Files != len(copied) || r.Unread != want {
			t.Errorf("%s: %+v, want %d files, and %d missing entries", way, r, len(copied), want)
		}
		for _, name := range copied {
			if got, err := os.ReadFile(disk + "/dst/" + name); string(got) != name {
				t.Errorf("%s: %s contains %q (%v), want its name", way, name, got, err)
			}
		}
		for _, name := range omitted {
			if !strings.Contains(notes.String(), "skipped "+name+":") {
				t.Errorf("%s: no note names %s:\n%s", way, name, &notes)
			}
		}
	}
}
