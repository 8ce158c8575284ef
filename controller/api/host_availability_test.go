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

func TestAllRoutesAgreeOnDeviceAvailability(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		pair := []model.KV{{Key: "pool", Value: "pair"}}
		for _, host := range []string{"left", "right"} {
			devices := []model.DeviceSpec{{Name: "gpu0", Declared: pair}, {Name: "gpu1", Declared: pair}}
			c.must(&command.AgentRegister{Host: host, Instance: "i1", MachineID: host, Devices: devices})
		}
		c.request("drain", "root", &command.HostDrain{Host: "right"})
		n.submit(ofAnn(`"device_id":"left:gpu0","command":["true"]`))
		n.submit(ofAnn(`"selector":"pool=pair","command":["true"],"count":2`))
		for _, name := range []string{"old", "new"} { // the host stops reporting the device "old"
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
			d.Availability = "" // the other fields must lead to the same value
			if derived := wire.AvailabilityOf(&d); sent != derived || (want[id] != "" && sent != want[id]) {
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

func TestADisplayCardIsNotFreeOnAnyRoute(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelMerge})
		c.must(&command.FeatureRaise{Level: command.LevelMerge})
		n.ask("PATCH", "/v1/settings", `{"smallest_first":1}`, 200)
		before := fetchAs[wire.Status](n, viewerToken, "GET", "/v1/status", "").Devices
		card := func(name, memory string) model.DeviceSpec {
			return model.DeviceSpec{Name: name, Detected: []model.KV{{Key: "vram", Value: memory}}}
		}
		c.must(&command.AgentRegister{Host: "desk", Instance: "i1", MachineID: "desk", Devices: []model.DeviceSpec{card("gpu0", "4096M"), card("gpu1", "49140M")}})
		if counts := fetchAs[wire.Status](n, viewerToken, "GET", "/v1/status", "").Devices; counts.Display != 1 || counts.Free != before.Free+1 {
			t.Errorf("the status counts %+v after %+v, want one more free device and one display card", counts, before)
		}
		if d := fetchAs[wire.Describe](n, viewerToken, "GET", "/v1/devices/desk:gpu0/describe", ""); !d.Display || d.Availability != wire.DeviceDisplay {
			t.Errorf("described as %+v", d.DeviceView)
		}
		displays := slices.DeleteFunc(fetchAs[[]wire.DeviceView](n, viewerToken, "GET", "/v1/devices", ""), func(d wire.DeviceView) bool { return !d.Display })
		if len(displays) != 1 || displays[0].Device.ID != "desk:gpu0" {
			t.Errorf("the display cards are %+v", displays)
		}
		e := fetchAs[wire.Explain](n, viewerToken, "GET", "/v1/explain?selector=vram", "")
		if last := e.Devices[len(e.Devices)-1]; slices.Contains(e.Matching, "desk:gpu0") || slices.Contains(e.Free, "desk:gpu0") || !last.Display {
			t.Errorf("explained as %+v", e)
		}
		if why, _ := n.reasons("desk:gpu0"); !strings.Contains(why.State, "display card") {
			t.Errorf("the state is %q", why.State)
		}
	})
}

func TestASuspectDeviceIsAStatusProblemOnlyWhileJobsAreQueued(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelMerge})
		c.must(&command.FeatureRaise{Level: command.LevelMerge})
		alarmed := func() bool {
			problems := fetchAs[wire.Status](n, viewerToken, "GET", "/v1/status", "").Problems
			return slices.ContainsFunc(problems, func(p wire.Problem) bool { return p.Code == wire.ProblemSuspect })
		}
		for job := range uint64(3) {
			n.submit(submitTrue)
			c.start(job + 1)
			c.finish(job+1, model.EndExited, 1, "")
		}
		if d := c.machine.View().Device("box:gpu1"); d.Suspect == "" || alarmed() {
			t.Errorf("want a suspect device without a problem: %+v", d)
		}
		n.submit(submitTrue)
		n.submit(submitTrue)
		c.start(4)
		c.finish(4, model.EndExited, 1, "")
		if !alarmed() {
			t.Error("a failure with a queued job is no problem")
		}
	})
}
