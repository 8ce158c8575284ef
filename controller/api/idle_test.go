package api

import (
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// The owner of an idle hold sees when it ends, in the hold, in an event and in the status, and can keep it.
func TestAnIdleHoldShowsWhenItEnds(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		for id, n := range c.nodes {
			n.peer = &wire.RaftPeer{ID: id, Voter: true}
		}
		n := c.nodes["c2"]
		extend := func(status int) string {
			t.Helper()
			resp, raw := n.do("POST", "/v1/jobs/j-1/extend", clientToken, `{"submitter":"ann@box","max_runtime_seconds":0}`)
			if resp.StatusCode != status {
				t.Errorf("%d %s, want %d", resp.StatusCode, raw, status)
			}
			return raw
		}
		n.submit(`{"submitter":"ann@box","device_id":"box:gpu1","kind":"hold","max_runtime_seconds":86400,"reason":"editor"}`)
		c.start(1)
		extend(409) // the cluster ends no idle holds
		n.ask("PATCH", "/v1/settings", `{"idle_after_ms":3600000}`, 200)
		events := n.listen("?kinds=jobs")
		defer events.close()
		c.advance(40 * time.Minute)
		sweep := &command.Sweep{EpochMS: time.Hour.Milliseconds(), Idle: []model.IdleJob{{JobRef: c.ref(1), IdleMS: (35 * time.Minute).Milliseconds()}}}
		c.must(sweep)
		hold := decode[wire.JobView](t, n.ask("GET", "/v1/jobs/j-1", "", 200)).Job
		if hold.Idle == nil || hold.Idle.EndsAt.Sub(hold.Idle.Since) != 65*time.Minute {
			t.Errorf("%+v", hold.Idle)
		}
		if e := events.next(); e.Event != "job.idle" || !strings.Contains(string(e.Payload), "no GPU use for 35m; the hold ends in 30m if another job needs its devices") {
			t.Errorf("%s %s", e.Event, e.Payload)
		}
		if s := decode[wire.Status](t, n.ask("GET", "/v1/status", "", 200)); s.Devices.Busy != 1 || s.Devices.Idle != 1 {
			t.Errorf("%+v", s.Devices)
		}
		if kept := decode[wire.Job](t, extend(200)); kept.Idle != nil || kept.MaxRuntimeSeconds != 86400 {
			t.Errorf("%+v", kept)
		}
	})
}
