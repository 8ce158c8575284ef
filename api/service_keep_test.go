package api

import (
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func TestAServiceShowsHowLongItKeepsItsDevices(t *testing.T) {
	withServices(t, func(t *testing.T, c *cluster, n *node) {
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelServed})
		c.must(&command.FeatureRaise{Level: command.LevelServed})
		first := fetchAs[wire.Service](n, clientToken, "PUT", qwenPath, serviceWith(submitAfter(`"max_runtime_seconds":3600`)))
		c.start(1)
		c.reportReady(1, "127.0.0.1:20001")
		if s := n.setService(clientToken, "qwen", ""); s.EndBy == nil || s.EndBy.Sub(first.Since) != time.Hour {
			t.Errorf("it ends by %v, want an hour after %v", s.EndBy, first.Since)
		}
		c.finish(1, model.EndExited, 0, "")
		c.start(2)
		c.finish(2, model.EndExited, 1, "")
		if s := n.shownService(); s.KeptBy != "j-3" || s.KeptUntil == nil || s.KeptUntil.Sub(s.Since) != 5*time.Minute {
			t.Errorf("%q keeps its device until %v, want j-3 for five minutes after %v", s.KeptBy, s.KeptUntil, s.Since)
		}
		for id, want := range map[string]string{"j-2": "", "j-3": "qwen"} {
			wantSame(t, fetchAs[wire.JobView](n, clientToken, "GET", "/v1/jobs/"+id, "").Job.HeldFor, want)
		}
	})
}
