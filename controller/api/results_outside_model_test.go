package api

import (
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func TestOnlyTheOwnerSeesAModelOutsideTheProject(t *testing.T) {
	withSavedJob(t, func(c *cluster, n *node) {
		c.must(&command.MemberPut{ID: "c1", Supports: 12})
		c.must(&command.FeatureRaise{Level: 12})
		outside := model.OutsideModel{Path: "/home/ann/secret-run", Host: "box", Dir: "/home/rc-ann/secret-run"}
		c.must(&command.JobFinish{Host: "box", Instance: "agent-1", Outcome: model.Outcome{
			JobRef: c.ref(1), End: model.EndExited, ExitCode: new(int32(0)), OutsideModel: &outside,
		}})
		if got := fetchAs[wire.JobView](n, clientToken, "GET", "/v1/jobs/j-1", "").Job.Work.OutsideModel; got == nil || *got != outside {
			t.Errorf("the owner sees %+v, want %+v", got, outside)
		}
		for _, path := range []string{"/v1/jobs/j-1", "/v1/jobs", "/v1/raft/log"} {
			if body := n.wants(200, "GET", path, viewerToken, ""); strings.Contains(body, "secret-run") {
				t.Errorf("%s shows the path to another user: %s", path, body)
			}
		}
	})
}
