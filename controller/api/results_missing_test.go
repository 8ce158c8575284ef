package api

import (
	"fmt"
	"strings"
	"testing"

	"rcd/controller/api/auth"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/relay"
	"rcd/wire"
)

func TestOnlyTheOwnerSeesThePathsInANote(t *testing.T) {
	note := model.WorkNote{Kind: model.NoteMissing, Attempt: 1, Missing: &model.SourcePath{Job: 1, Path: "secret-typo"}, Nearest: "secret-name"}
	j := &model.Job{JobSpec: model.JobSpec{Results: []string{"."}}, Identity: "ann"}
	j.Work = &model.Work{Run: model.Run{Host: "box", Attempt: 1, Lease: 1}, Notes: []model.WorkNote{note}}
	for scope, want := range map[string]int{"ann": 2, "bob": 0} {
		text := wireWork(auth.Identity{Scope: scope}, []*model.Job{j}).Notes[0].Message
		if strings.Count(text, "secret") != want || !strings.Contains(text, "j-1") {
			t.Errorf("%s gets %q, want %d names", scope, text, want)
		}
	}
}

func TestAHostListsAllNamesOfANarrowedSourceButReadsNoOtherFile(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelServed})
		c.must(&command.FeatureRaise{Level: command.LevelServed})
		n.submit(submitResults)
		c.runMember(1, "", 0)
		n.report(1, 0, `"unsaved":"too_large"`)
		n.submit(ofAnn(`"device_id":"box:gpu0","command":["true"],"from":["j-1:planted/x"]`))
		part := fetchAs[wire.Layers](n, "rc_box", "GET", "/v1/jobs/j-2/layers", "").Layers[0].Parts[0]
		path := fmt.Sprintf("/v1/jobs/j-2/served?of=j-1&lease=%d&part=%d", part.Lease, part.Part)
		for query, want := range map[string]int{"": 101, "&version=v&only=planted/x": 101, "&version=v": 409} {
			resp, err := n.try(t.Context(), "GET", path+query, "rc_box", "", "Connection", "Upgrade", "Upgrade", relay.UpgradeProtocol)
			if err != nil {
				t.Fatal(err)
			}
			_ = resp.Body.Close()
			if resp.StatusCode != want {
				t.Errorf("%q: %s, want %d", query, resp.Status, want)
			}
		}
	})
}
