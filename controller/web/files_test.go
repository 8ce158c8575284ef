package web

import (
	"strings"
	"testing"

	"rcd/wire"
)

func TestJobPageShowsTheCommitAndTheDirectoryOfItsFiles(t *testing.T) {
	bodies := lab(1, 1, 1)
	for id, modified := range map[string]bool{"j-3": true, "j-4": false} {
		bodies["/v1/jobs/"+id] = wire.JobView{Job: wire.Job{
			ID: id, Kind: "job", State: "failed", Directory: "/var/lib/rc-agent/files/" + id,
			Bundle: &wire.Bundle{Files: 3, Bytes: 100, Commit: "0123456789abcdef0123456789abcdef01234567", Modified: modified},
		}}
	}
	b := open(t, &fakeAPI{bodies: bodies}, false)
	for id, state := range map[string]string{"j-3": "(modified)", "j-4": "(not modified)"} {
		_, page := b.get("/jobs/" + id)
		for _, text := range []string{">0123456789ab<", ">3 files, ", state, "/var/lib/rc-agent/files/" + id} {
			if !strings.Contains(page, text) {
				t.Errorf("the page of %s does not contain %q", id, text)
			}
		}
	}
}
