package api

import (
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func TestARequeuedJobKeepsItsIDAndShowsItsAttempts(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		const ann = `{"submitter":"ann@box"}`
		refused := func(id, body string, status int, code command.Code) {
			t.Helper()
			resp, raw := n.do("POST", "/v1/jobs/"+id+"/requeue", clientToken, body)
			wantError(t, resp, raw, status, string(code))
		}
		n.submit(submitTrue)
		c.nodes["c1"].heldLevel = command.LevelRequeue - 1
		refused("j-1", ann, 409, command.FeatureRefused)
		c.allowBundles()
		c.nodes["c1"].heldLevel = 0
		c.start(1)
		refused("j-1", `{"submitter":"bob"}`, 403, command.NotJobOwner)
		refused("j-9", ann, 404, command.NotFound)

		if j := fetchAs[wire.Job](n, clientToken, "POST", "/v1/jobs/j-1/requeue", ann); j.ID != "j-1" || j.State != "running" {
			t.Errorf("%+v", j)
		}
		changes := n.audits("").Changes
		if got := brief(changes[len(changes)-1]); !strings.HasPrefix(got, "ann@box?|client||job.requeue|j-1") || !strings.HasSuffix(got, "|accepted") {
			t.Errorf("audit: %s", got)
		}
		c.finish(1, model.EndExited, 0, "")
		j := fetchAs[wire.JobView](n, clientToken, "GET", "/v1/jobs/j-1", "").Job
		if j.State != "assigned" || j.Requeues != 1 || len(j.EarlierAttempts) != 1 || j.EarlierAttempts[0].Code != "requeued" {
			t.Errorf("%+v", j)
		}
		want := []string{
			"ann@box asked to requeue j-1",
			"ann@box's job j-1 ended: requeued by ann@box; ann@box's job j-1 returned to the queue; ann@box's job j-1 was assigned to box:gpu1",
		}
		if got, _ := n.newestTexts("routine=false&n=2"); !slices.Equal(got, want) {
			t.Errorf("log: %q", got)
		}
		c.finish(1, model.EndExited, 0, "")
		refused("j-1", ann, 409, command.NotRequeueable)
	})
}
