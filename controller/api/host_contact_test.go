package api

import (
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/wire"
)

func TestTheTimeWithoutContactIsTrueOrOmitted(t *testing.T) {
	for _, test := range []struct {
		name     string
		heard    bool // the leader that marks the host as unreachable has heard from it
		contacts map[string]time.Duration
		want     string
	}{
		{"the leader has survived", true, nil, "has been unreachable for 39s,"},
		{"a follower remembers", false, map[string]time.Duration{"box": 41 * time.Second}, "has been unreachable for 41s,"},
		{"all controllers have restarted", false, nil, "host box is unreachable,"},
	} {
		t.Run(test.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				n := c.nodes["c2"]
				n.contacts = test.contacts
				n.submit(submitTrue)
				c.start(1)
				c.advance(13 * time.Minute)
				c.must(&command.JobPrune{Limit: 1})
				epoch := 13*time.Minute + 39*time.Second
				if !test.heard {
					c.lead("c1")
					epoch = 39 * time.Second
				}
				c.advance(39 * time.Second)
				c.must(&command.Sweep{EpochMS: epoch.Milliseconds(), Silent: []command.AgentSilence{{Host: "box", Instance: "agent-1", SilenceMS: 39_000, DetachedMS: 39_000}}})

				if state := fetchAs[wire.Why](n, adminToken, "GET", "/v1/why/j-1", "").State; !strings.Contains(state, test.want) {
					t.Errorf("%q lacks %q", state, test.want)
				}
				unknown := !test.heard && test.contacts == nil
				job := fetchAs[wire.JobView](n, adminToken, "GET", "/v1/jobs/j-1", "")
				if age := c.now.Sub(*job.NoContactSince); job.LastContactUnknown != unknown || age > 42*time.Second {
					t.Errorf("no contact for %v, unknown: %t", age, job.LastContactUnknown)
				}
				wantSame(t, fetchAs[[]wire.Host](n, adminToken, "GET", "/v1/hosts?stale=true", "")[0].LastContactUnknown, unknown)
				wantSame(t, fetchAs[[]wire.DeviceView](n, adminToken, "GET", "/v1/devices?stale=true", "")[0].LastContactUnknown, unknown)
				wantSame(t, fetchAs[wire.Describe](n, adminToken, "GET", "/v1/devices/box:gpu0/describe?stale=true", "").LastContactUnknown, unknown)
				v := &view{View: c.machine.View(), now: c.now, info: ReadInfo{Contacts: test.contacts}}
				wantSame(t, v.unreachableSince("box") == nil, unknown)
			})
		})
	}
}
