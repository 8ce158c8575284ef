package api

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// allowCauses enables the cluster feature that stores the cause of a device fault, and who stopped
// a service and why, in fields of their own.
func (c *cluster) allowCauses() {
	c.t.Helper()
	c.must(&command.MemberPut{ID: "c1", Supports: 7})
	c.must(&command.FeatureRaise{Level: 7})
}

func TestTheCauseOfAFaultDoesNotDependOnItsWording(t *testing.T) {
	const older = "XID 79 (GPU has fallen off the bus); GPU GPU-5a1c8e00-7b2d-4c3e-9f10-a1b2c3d4e5f6, held by j-1"
	for want, faults := range map[string][]model.Fault{
		"too hot":                             {{Detail: "card 17; it has overheated", Cause: "too hot"}, {Detail: "card 17 is off", Cause: "off"}},
		"XID 79 (GPU has fallen off the bus)": {{Detail: older}},
		"fan stopped; call bob":               {{Detail: "fan stopped"}, {Detail: "call bob"}},
	} {
		withServices(t, func(t *testing.T, c *cluster, n *node) {
			c.allowCauses()
			for _, f := range faults {
				c.must(&command.DeviceFault{Device: "box:gpu0", Detail: f.Detail, Cause: f.Cause})
			}
			wantSame(t, fetchAs[[]wire.DeviceView](n, viewerToken, "GET", "/v1/devices", "")[0].QuarantineCause, want)
			s := fetchAs[wire.Status](n, viewerToken, "GET", "/v1/status", "")
			causes := map[string]string{}
			for _, p := range s.Problems {
				causes[p.Code] = p.Cause
			}
			wantSame(t, causes[wire.ProblemQuarantined], want)
			last := s.Changes[0]
			wantSame(t, []string{string(last.Code), last.Device, last.Cause}, []string{"device_quarantined", "box:gpu0", want})
		})
	}
}

func TestAFaultThatIsRepeatedWithItsCauseIsNotNew(t *testing.T) {
	withServices(t, func(t *testing.T, c *cluster, n *node) {
		c.must(&command.DeviceFault{Device: "box:gpu0", Detail: "card 17 is off"})
		c.allowCauses()
		c.must(&command.DeviceFault{Device: "box:gpu0", Detail: "card 17 is off", Cause: "off"})
		wantSame(t, len(c.machine.View().Device("box:gpu0").Faults), 1)
	})
}

func TestAServiceNamesWhoHasStoppedItAtEachFeatureLevel(t *testing.T) {
	for _, stored := range []bool{false, true} {
		withServices(t, func(t *testing.T, c *cluster, n *node) {
			c.allowServiceChanges()
			if stored {
				c.allowCauses()
			}
			n.setService(clientToken, "qwen", "")
			s := fetchAs[wire.Service](n, clientToken, "POST", qwenPath+"/stop", `{"reason":"new: \"v2\""}`)
			wantSame(t, []string{s.StoppedBy, s.StopReason}, []string{"ann@box", `new: "v2"`})
			wantSame(t, c.machine.View().Service("qwen").StoppedBy != "", stored)
			s = fetchAs[wire.Service](n, clientToken, "POST", qwenPath+"/start", "")
			wantSame(t, s.StoppedBy+s.StopReason, "")
		})
	}
}
