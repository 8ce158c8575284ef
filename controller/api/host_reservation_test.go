package api

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func TestADeviceShowsOnlyEnforcedReservationsAndItsWaitForOtherRanks(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		for _, host := range []string{"left", "right"} {
			devices := []model.DeviceSpec{{Name: "gpu0", Declared: []model.KV{{Key: "pool", Value: "pair"}}}}
			c.must(&command.AgentRegister{Host: host, Instance: "i1", MachineID: host, Devices: devices})
		}
		left := func() wire.Describe {
			return fetchAs[wire.Describe](n, viewerToken, "GET", "/v1/devices/left:gpu0/describe", "")
		}
		const job = `"selector":"pool=pair","command":["true"]`
		n.submit(ofAnn(job + `,"hosts":2`))
		earlier := n.submit(ofAnn(job))
		wide := n.submit(ofAnn(job + `,"hosts":2`))
		if got := left().ReservedFor; got != "" {
			t.Errorf("reserved for %s while an earlier job waits", got)
		}
		n.wants(200, "POST", "/v1/jobs/"+earlier.ID+"/kill", clientToken, ofAnn(""))
		if got := left().ReservedFor; got != wide.ID {
			t.Errorf("reserved for %q, want %s", got, wide.ID)
		}
		c.must(&command.JobFinish{Host: "left", Instance: "i1", Outcome: model.Outcome{JobRef: c.ref(1), ExitCode: new(int32(0))}})
		for _, d := range fetchAs[wire.State](n, viewerToken, "GET", "/v1/state", "").Devices {
			if d.AwaitsRanks != (d.Device.ID == "left:gpu0") {
				t.Errorf("%s awaits ranks: %v", d.Device.ID, d.AwaitsRanks)
			}
		}
		if !left().AwaitsRanks {
			t.Error("the description of left:gpu0 does not show that it awaits ranks")
		}
	})
}
