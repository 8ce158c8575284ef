package web

import (
	"strings"
	"testing"

	"rcd/wire"
)

func TestAnUnknownTimeOfContactIsNotShown(t *testing.T) {
	bodies := busyNode()
	bodies["/v1/hosts"] = []wire.Host{{Name: "node", State: wire.HostUnreachable, LastContactUnknown: true}}
	job := bodies["/v1/jobs/j-1"].(wire.JobView)
	job.NoContactSince, job.LastContactUnknown = &now, true
	bodies["/v1/jobs/j-1"] = job
	b := open(t, &fakeAPI{bodies: bodies}, false)
	for path, want := range map[string]string{
		"/cluster": `"last contact">unknown<`, "/hosts/node": "Last contact</dt><dd>unknown<", "/jobs/j-1": "No contact with the host. ",
	} {
		if _, page := b.get(path); !strings.Contains(page, want) {
			t.Errorf("%s lacks %q", path, want)
		}
	}
}
