package api

import (
	"context"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/internal/files/bundle"
	"rcd/model"
	"rcd/wire"
)

// BeginSpareBundle simulates controllers that are almost full: they accept a best-effort upload
// only if it is the test data firstResults.
func (n *node) BeginSpareBundle(ctx context.Context, owner string, manifest []byte, _ int64) ([]bundle.Sum, error) {
	if string(manifest) != firstResults {
		return nil, ErrBundleShare
	}
	return n.BeginBundle(ctx, owner, manifest)
}

func TestASaveWaitsForFilesOutsideTheResultPathsButSucceedsWithoutThem(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		const path = "/v1/jobs/j-1/save"
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelSavedRest})
		c.must(&command.FeatureRaise{Level: command.LevelSavedRest})
		c.protocol = model.ProtocolServed
		c.register()
		n.submit(submitResults)
		token := c.startWithToken(1)
		const sizes = `"sizes":{"rest_files":2,"rest_bytes":9}`

		n.wants(200, "POST", path, token, "")
		n.report(1, 1, sizes)
		wantSame(t, fetchAs[wire.Save](n, token, "GET", path+"?request=1", ""), wire.Save{Request: 1})
		begin := uploadSteps(1, 1)[beginResultsRoute]
		n.refuses(wire.CodeBundleShareUsed, begin[0], begin[1]+"&part=1", "rc_box", secondResults)
		n.report(1, 1, `"part":1,"unsaved":"share_used",`+sizes)
		got := fetchAs[wire.Save](n, token, "GET", path+"?request=1", "").Stored
		if got == nil || got.Files != 0 || got.RestFiles != 2 || got.RestUnsaved != "share_used" {
			t.Errorf("without the rest: %+v", got)
		}

		n.wants(200, "POST", path, token, "")
		n.report(1, 2, sizes)
		for _, route := range []string{beginResultsRoute, putResultsRoute, storeResultsRoute} {
			step := uploadSteps(1, 2)[route]
			n.wants(200, step[0], step[1]+"&part=1", "rc_box", step[2])
		}
		n.report(1, 2, `"part":1,"bundle":{"id":"`+idOf(firstResults)+`","files":2},`+sizes)
		got = fetchAs[wire.Save](n, token, "GET", path+"?request=2", "").Stored
		if got == nil || got.Files != 2 || got.RestFiles != 0 || got.RestUnsaved != "" {
			t.Errorf("with the rest: %+v", got)
		}
		wantSame(t, n.work("j-1").Saved.Files, 2)
	})
}

func TestRegularSavesLeaveTheHistoryOfAJobReadable(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		n.submit(submitResults)
		token := c.startWithToken(1)
		for request := range uint32(30) {
			n.wants(200, "POST", "/v1/jobs/j-1/save", token, "")
			n.storeResults(1, request+1, firstResults)
		}
		why, text := n.reasons("j-1")
		if !why.Complete || strings.Count(text, "results stored") != 1 || why.Steps[len(why.Steps)-1].Index != c.machine.Index() {
			t.Errorf("want all steps, and of the saves only the last: %+v", why)
		}
	})
}
