package api

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func TestAllRoutesAgreeOnWhatADeviceOffers(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		pair := []model.KV{{Key: "pool", Value: "pair"}}
		for _, host := range []string{"left", "right"} {
			devices := []model.DeviceSpec{{Name: "gpu0", Declared: pair}, {Name: "gpu1", Declared: pair}}
			c.must(&command.AgentRegister{Host: host, Instance: "i1", MachineID: host, Devices: devices})
		}
		c.request("drain", "root", &command.HostDrain{Host: "right"})
		n.submit(ofAnn(`"device_id":"left:gpu0","command":["true"]`))
		n.submit(ofAnn(`"selector":"pool=pair","command":["true"],"count":2`))
		for _, name := range []string{"old", "new"} { // the host replaces its device
			c.must(&command.AgentRegister{Host: "changed", Instance: name, MachineID: "changed", Devices: []model.DeviceSpec{{Name: name}}})
		}
		want := map[string]wire.Availability{
			"left:gpu0": wire.DeviceBusy, "left:gpu1": wire.DeviceReserved, "right:gpu0": wire.DeviceDrained, "right:gpu1": wire.DeviceDrained,
		}
		e := fetchAs[wire.Explain](n, viewerToken, "GET", "/v1/explain?selector=pool%3Dpair", "")
		if !maps.Equal(e.Availability, want) || !slices.Equal(e.Free, []string{"left:gpu1"}) {
			t.Errorf("explained as %v with %v in free, want %v with left:gpu1", e.Availability, e.Free, want)
		}
		var listed wire.DeviceCounts
		for _, d := range fetchAs[[]wire.DeviceView](n, viewerToken, "GET", "/v1/devices", "") {
			id, sent := d.Device.ID, d.Availability
			listed.Add(sent)
			d.Availability = "" // as from an older controller
			if derived := wire.AvailabilityOf(&d); sent != derived || want[id] != "" && sent != want[id] {
				t.Errorf("%s is listed as %s, and is %s by its other fields; want %s", id, sent, derived, want[id])
			}
			if why, _ := n.reasons(id); !strings.HasPrefix(why.State, id+" is "+sent.Text()) {
				t.Errorf("%s is listed as %s, but %s", id, sent, why.State)
			}
		}
		if counted := fetchAs[wire.Status](n, viewerToken, "GET", "/v1/status", "").Devices; counted != listed || counted.Undeclared != 1 {
			t.Errorf("the status counts %+v, want %+v with one undeclared device", counted, listed)
		}
	})
}
