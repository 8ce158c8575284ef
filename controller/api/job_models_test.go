package api

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func TestEachRouteWithASelectorResolvesShortModels(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, "c1", "c2", "c3")
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelResults})
		c.must(&command.FeatureRaise{Level: command.LevelResults})
		host := slotHost("box", "agent-1", 0)
		host.Devices[0].Declared = []model.KV{{Key: "model", Value: "NVIDIA A100-SXM4-80GB"}}
		host.Devices[1].Declared = []model.KV{{Key: "model", Value: "NVIDIA A10"}}
		c.must(host)
		n := c.nodes["c2"]
		const job = `{"submitter":"ann","selector":"model=a10","command":["true"]}`
		for i, r := range [][3]string{
			{"POST", "/v1/jobs", job},
			{"POST", "/v1/jobs/j-1/again", `{"submitter":"ann","selector":"model=A10"}`},
			{"POST", "/v1/arrays", `{"job":` + job + `,"each":[{"name":"x","values":["1"]}]}`},
			{"PUT", "/v1/services/m", `{"job":` + job + `}`},
		} {
			if resp, raw := n.do(r[0], r[1], adminToken, r[2]); resp.StatusCode >= 300 {
				t.Fatalf("%s: %s", r[1], raw)
			}
			if got := model.WithoutProtocol(c.job(uint64(i + 1)).Selector); got != "model=NVIDIA A10" {
				t.Errorf("%s: selector %q, want the full name of the A10", r[1], got)
			}
		}
		e := decode[wire.Explain](t, n.ask("GET", "/v1/explain?selector=model%3DA100", "", 200))
		if !slices.Equal(e.Matching, []string{"box:gpu0"}) {
			t.Errorf("model=A100 matches %v, want box:gpu0", e.Matching)
		}
		n.ask("POST", "/v1/jobs", strings.Replace(job, "a10", "a1", 1), 400)
	})
}
