package api

import (
	"slices"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// TestHostsShowTheirState: with a leader, the lease table decides whether a host is reachable. Without one,
// a controller reports only what it knows.
func TestHostsShowTheirState(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.must(&command.AgentRegister{Host: "far", MachineID: "far", BootID: "boot", Instance: "agent-2", Devices: []model.DeviceSpec{
			{Name: "gpu0", Detected: []model.KV{{Key: model.VersionLabel, Value: "1.2"}}},
		}})
		n := c.nodes["c2"]
		hosts := func(query string, states ...wire.HostState) wire.Host {
			t.Helper()
			all := decode[[]wire.Host](t, n.ask("GET", "/v1/hosts"+query, "", 200))
			var got []wire.HostState
			for _, h := range all {
				got = append(got, h.State)
			}
			if !slices.Equal(got, states) {
				t.Fatalf("%v, want %v", got, states)
			}
			if far := all[1]; far.Name != "far" || far.Version != "1.2" || !slices.Equal(far.Devices, []string{"far:gpu0"}) {
				t.Errorf("%+v", far)
			}
			return all[0]
		}
		n.submit(submitTrue)
		c.start(1)
		if h := hosts("", wire.HostReady, wire.HostReady); h.Name != "box" || len(h.Devices) != 2 || !slices.Equal(h.Jobs, []string{"j-1"}) || h.Version != "" || h.ClockMS != 700 {
			t.Errorf("%+v", h)
		}
		n.through = map[string]string{"box": "c3"}
		if h := hosts("", wire.HostReady, wire.HostReady); h.Through != "c3" {
			t.Errorf("%+v", h)
		}
		if d := decode[wire.Describe](t, n.ask("GET", "/v1/devices/box:gpu0/describe", "", 200)); d.Through != "c3" {
			t.Errorf("%+v", d)
		}
		c.must(&command.HostDrain{Host: "box", Reason: "new fans"})
		if h := hosts("", wire.HostDraining, wire.HostReady); h.Drain == nil || h.Drain.Reason != "new fans" {
			t.Errorf("%+v", h)
		}
		c.finish(1, model.EndExited, 0, "")
		hosts("", wire.HostDrained, wire.HostReady)
		c.advance(10 * time.Minute)
		c.must(&command.Sweep{EpochMS: time.Hour.Milliseconds(), Silent: []command.AgentSilence{{Host: "box", Instance: "agent-1", SilenceMS: 400_000, DetachedMS: 400_000}}})
		hosts("", wire.HostUnreachable, wire.HostReady)

		c.lead("")
		c.advance(time.Minute)
		hosts("?stale=true", wire.HostUnreachable, wire.HostUnknown)
		n.contacts = map[string]time.Duration{"box": time.Second, "far": time.Second}
		hosts("?stale=true", wire.HostDrained, wire.HostReady)
	})
}
