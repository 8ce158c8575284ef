package web

import (
	"strings"
	"testing"

	"rcd/wire"
)

func TestJobPageLinksToWhatItWaitsFor(t *testing.T) {
	bodies := lab(1, 1, 1)
	bodies["/v1/jobs/j-9"] = wire.JobView{Job: wire.Job{ID: "j-9", Kind: "job", State: "queued", After: []string{"a-3"}, AfterAny: []string{"j-7"}}}
	_, page := open(t, &fakeAPI{bodies: bodies}, false).get("/jobs/j-9")
	for _, link := range []string{`href="/arrays/a-3"`, `href="/jobs/j-7"`} {
		if !strings.Contains(page, link) {
			t.Errorf("the page does not contain %s", link)
		}
	}
}
