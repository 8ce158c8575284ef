package describe

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"rcd/wire"
)

func TestJobShowsWhereItsResultsAreAndUntilWhen(t *testing.T) {
	now := time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)
	until, box := now.Add(24*time.Hour), []string{"box"}
	older := &wire.StoredResults{Files: 2, Bytes: 1500, Attempt: 1, At: now.Add(-time.Hour)}
	for _, c := range []struct {
		state     string
		work      wire.Work
		want, not string
	}{
		{"succeeded", wire.Work{Hosts: box, Stored: &wire.StoredResults{Files: 2, Bytes: 1500, Complete: true, Until: &until}}, `2 files, 1.5 kB, on the controllers.*2030-01-03`, "only on"},
		{"succeeded", wire.Work{Hosts: box, Stored: &wire.StoredResults{Complete: true}}, `results +no files`, "until"},
		{"killed", wire.Work{Hosts: box}, `/files/j-3 on host box.*only on host box.*until they are fetched`, "controllers"},
		{"killed", wire.Work{Hosts: box, OnHosts: &wire.HostResults{State: wire.ResultsCounted, Files: 2, Bytes: 1500, Until: &until}}, `2 files, 1.5 kB, only on host box.*until 20`, "7 days"},
		{"killed", wire.Work{Hosts: box, OnHosts: &wire.HostResults{State: wire.ResultsDeleted}}, `deleted from host box`, "only on"},
		{"running", wire.Work{Hosts: box, Stored: older}, `1.5 kB, on the controllers since 1h ago.*only on host box`, "until"},
		{"queued", wire.Work{Hosts: box, Uploading: true, BoundTo: "box", BoundSince: &now}, `being stored.*bound to +host box`, "until"},
		{"lost", wire.Work{Hosts: box, Unsaved: "host_lost", UnsavedText: "the host was lost"}, `previously on host box.*because the host was lost`, "until"},
	} {
		var out strings.Builder
		job := wire.Job{ID: "j-3", Kind: "job", State: c.state, Directory: "/files/j-3", Work: &c.work}
		if err := PrintJob(&out, &JobDescription{JobView: wire.JobView{Job: job}}, now, false); err != nil {
			t.Fatal(err)
		}
		if text := out.String(); !regexp.MustCompile("(?s)"+c.want).MatchString(text) || strings.Contains(text, c.not) {
			t.Errorf("want %s, and not %q:\n%s", c.want, c.not, text)
		}
	}
}
