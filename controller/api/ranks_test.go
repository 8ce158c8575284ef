package api

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func TestJobsOnSeveralDevicesAndHosts(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.must(&command.AgentRegister{
			Host: "far", MachineID: "other machine", BootID: "boot", Instance: "agent-2",
			Devices: []model.DeviceSpec{{Name: "gpu0", Declared: []model.KV{{Key: "rack", Value: "r4"}}}}, Proof: model.Proof{SurvivorsChecked: true},
		})
		n := c.nodes["c2"]
		named := n.submit(`{"submitter":"ann@box","command":["true"],"device_id":"box:gpu1,box:gpu0,box:gpu1","retries":2}`)
		if named.DeviceID != "box:gpu0,box:gpu1" || len(named.Devices) != 2 || named.Count != 2 || named.Retries != 2 || named.Hosts != 0 {
			t.Errorf("%+v", named)
		}
		n.ask("POST", "/v1/jobs/"+named.ID+"/kill", `{"submitter":"ann@box"}`, 200)
		first := n.submit(`{"submitter":"ann@box","command":["true"],"selector":"rack","hosts":2}`)
		view := decode[wire.JobView](t, n.ask("GET", "/v1/jobs/"+first.ID, "", 200))
		if first.Hosts != 2 || first.Rank != 0 || len(view.Ranks) != 2 || view.Ranks[0].ID != first.ID || view.Ranks[1].Rank != 1 {
			t.Errorf("%+v", view)
		}
		n.submit(`{"submitter":"ann@box","command":["true"],"selector":"rack","hosts":2}`, wire.HeaderQueueSession, "600")
		if sessions := c.machine.View().Sessions(); len(sessions) != 1 || sessions[0].Rank != 0 {
			t.Errorf("%d jobs need heartbeats, but clients send them for rank 0 only", len(sessions))
		}
		resp, raw := n.do("POST", "/v1/jobs", clientToken, `{"submitter":"ann@box","command":["true"],"selector":"rack","hosts":2,"no_wait":true}`)
		wantError(t, resp, raw, 409, wire.CodeNoDevice)
		for _, body := range []string{`"count":-1`, `"hosts":20000`, `"hosts":2,"kind":"hold"`} {
			n.ask("POST", "/v1/jobs", `{"submitter":"ann@box","command":["true"],"selector":"rack",`+body+`}`, 400)
		}
	})
}
