package web

import (
	"strings"
	"testing"

	"rcd/wire"
)

func TestThePageOfAJobShowsItsSetupAndThatItHasFailed(t *testing.T) {
	bodies := lab(1, 1, 1)
	bodies["/v1/jobs/j-3"] = wire.JobView{Job: wire.Job{
		ID: "j-3", Kind: "job", State: "failed", Code: "exited", Message: "set-up failed with exit code 1", ExitCode: new(1),
		Setup: "make <a\nmake\u202e install", SetupFailed: true,
	}}
	_, page := open(t, &fakeAPI{bodies: bodies}, false).get("/jobs/j-3")
	for _, want := range []string{"make &lt;a\nmake\\u202e install", "set-up failed with exit code 1", "Setup exit code"} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q", want)
		}
	}
}
