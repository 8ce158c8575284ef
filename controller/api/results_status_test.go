package api

import (
	"slices"
	"testing"

	"rcd/controller/api/auth"
	"rcd/model"
	"rcd/wire"
)

func TestAHostListsTheResultsOfFinishedJobsThatOnlyItHas(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		n.produce(firstResults)
		n.submit(submitResults)
		c.runMember(2, "", 0)
		n.report(2, 0, `"unsaved":"too_large"`)
		got := fetchAs[[]wire.UnstoredResults](n, viewerToken, "GET", "/v1/hosts/box/results", "")
		if want := []wire.UnstoredResults{{JobID: "j-2", Submitter: "ann@box"}}; !slices.Equal(got, want) {
			t.Errorf("%+v, want %+v", got, want)
		}
		n.wants(404, "GET", "/v1/hosts/other/results", viewerToken, "")
		n.wants(400, "GET", "/v1/jobs/j-1/results?version=best", clientToken, "")
	})
}

func TestOnlyTheOwnerSeesThePathsOfSources(t *testing.T) {
	spec, err := wire.SubmitRequest{From: []string{"j-1:private", "a-2"}}.Spec()
	job := &model.Job{JobSpec: spec, Identity: "ann"}
	own, other := wireJob(auth.Identity{Scope: "ann"}, job), wireJob(auth.Identity{Scope: "bob"}, job)
	if err != nil || !slices.Equal(own.NamedSources(), []string{"j-1:private", "a-2"}) || !slices.Equal(other.NamedSources(), []string{"j-1", "a-2"}) {
		t.Errorf("the owner sees %q, another user %q: %v", own.NamedSources(), other.NamedSources(), err)
	}
}
