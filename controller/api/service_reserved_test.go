package api

import (
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func TestAServiceBesideAReservedDeviceIsAProblemUntilItYields(t *testing.T) {
	withServices(t, func(t *testing.T, c *cluster, n *node) {
		c.must(&command.MemberPut{ID: "c1", Supports: 6})
		c.must(&command.FeatureRaise{Level: 6})
		first := model.JobSpec{Command: []string{"true"}, Submitter: "bob", Pinned: "box:gpu1", MaxRuntimeS: 1800}
		large := model.JobSpec{Command: []string{"true"}, Submitter: "bob", Selector: "cpus", Count: 2}
		c.must(&command.JobEnqueue{Jobs: []model.JobSpec{first, large}})
		spec := model.JobSpec{Command: []string{"true"}, Submitter: "ann", Selector: "cpus", Serves: &model.Serves{Service: "qwen"}}
		c.must(&command.ServiceSet{Spec: spec})
		waits := func() (bool, wire.Health) {
			status := fetchAs[wire.Status](n, viewerToken, "GET", "/v1/status", "")
			for _, p := range status.Problems {
				if p.Code == wire.ProblemServiceWaits {
					return true, status.Health
				}
			}
			return false, status.Health
		}
		if found, health := waits(); !found || health == wire.Healthy {
			t.Errorf("the cluster is %s; the problem is listed: %v", health, found)
		}

		c.must(&command.ServiceChange{ServiceRef: command.ServiceRef{Name: "qwen", By: "ann"}, SetYieldAfter: true, YieldAfterMS: 600_000})
		if found, _ := waits(); found {
			t.Error("the service still waits")
		}
		if s := n.shownService(); len(s.Warnings) != 1 || !strings.Contains(s.Warnings[0], "reserved for j-2") {
			t.Errorf("the service is on %v with the warnings %q", s.Devices, s.Warnings)
		}
	})
}
