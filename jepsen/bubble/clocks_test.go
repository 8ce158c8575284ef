package bubble

import (
	"strings"
	"testing"
	"time"

	"rcd/client"
	ctl "rcd/controller"
	"rcd/internal/clock"
	"rcd/jepsen/rig"
	"rcd/wire"
)

// The clocks differ so much that both remaining controllers are far from any median after the
// middle one is lost.
func TestWrongClocksKeepLeader(t *testing.T) {
	wrong := map[string]time.Duration{"c1": -time.Hour, "c2": 0, "c3": 40 * time.Second}
	change := func(id string, _ *ctl.Config, deps *ctl.Deps) { deps.Clock = clock.Skewed(wrong[id]) }
	inFleetOf(t, change, func(t *testing.T, f *fleet) {
		polling.True(f.t, "alarm about the clocks on every controller", func() bool {
			for _, n := range f.nodes {
				if text := f.alarmText(n, wire.AlarmClocks); !strings.Contains(text, "c1 -3600.0 s") || !strings.Contains(text, "c3 +40.0 s") {
					return false
				}
			}
			return true
		})
		f.net.Isolate("c2")
		left := f.others(f.nodes[1])
		f.submit()
		leader := func() (n *rig.Node) {
			polling.True(f.t, "leader", func() bool { n = rig.Leader(left); return n != nil })
			return n
		}
		term := f.status(leader()).Term
		time.Sleep(time.Minute) // in virtual time
		if now := f.status(leader()).Term; now != term {
			t.Errorf("leadership moved from term %d to %d", term, now)
		}
	})
}

// The clock of the host is right here, and those of the controllers are not.
func TestTheWrongClockOfAHostIsReported(t *testing.T) {
	change := func(_ string, _ *ctl.Config, deps *ctl.Deps) { deps.Clock = clock.Skewed(10 * time.Second) }
	inFleetOf(t, change, func(t *testing.T, f *fleet) {
		polling.True(f.t, "alarm about the clock of the host", func() bool {
			return strings.Contains(f.alarmText(f.leader(), wire.AlarmHostClocks), "box -10.0 s")
		})
		for _, n := range f.nodes { // each of them knows it
			c, err := client.New(client.Options{Controllers: []string{"http://" + n.ID + ":8080"}, Token: rig.AdminToken, Dial: f.net.Dialer("desk")})
			if err != nil {
				t.Fatal(err)
			}
			defer c.Close()
			hosts, err := c.Hosts(t.Context())
			if err != nil || len(hosts) != 1 || hosts[0].ClockMS > -9990 || hosts[0].ClockMS < -10_010 {
				t.Errorf("%s: %+v, %v", n.ID, hosts, err)
			}
		}
	})
}

// alarmText returns the message of an alarm on one controller, or "".
func (f *fleet) alarmText(n *rig.Node, code string) string {
	for _, a := range f.status(n).Alarms {
		if a.Code == code {
			return a.Message
		}
	}
	return ""
}
