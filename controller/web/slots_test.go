package web

import (
	"strings"
	"testing"

	"rcd/wire"
)

func TestThePageOfAJobShowsWhatItAsksFor(t *testing.T) {
	bodies := lab(1, 1, 1)
	bodies["/v1/jobs/j-3"] = wire.JobView{Job: wire.Job{ID: "j-3", Kind: "hold", State: "queued", NoGPU: true, MemoryBytes: 64 << 30, CPUs: 16}}
	_, page := open(t, &fakeAPI{bodies: bodies}, false).get("/jobs/j-3")
	for _, text := range []string{"<dd>a slot</dd>", "<dd>64G</dd>", "at least 16"} {
		if !strings.Contains(page, text) {
			t.Errorf("the page does not contain %q", text)
		}
	}
}
