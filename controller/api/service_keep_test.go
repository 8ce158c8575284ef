package api

import (
	"fmt"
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

func TestAServiceShowsATimeLimitOnlyIfItsHostImposesIt(t *testing.T) {
	withServices(t, func(t *testing.T, c *cluster, n *node) {
		devices := []model.DeviceSpec{{Name: "gpu0", MaxRuntimeS: 7200}, {Name: "gpu1", MaxRuntimeS: 7200}}
		for i := range devices {
			devices[i].Declared = []model.KV{{Key: "pool", Value: "short"}}
			devices[i].Detected = []model.KV{{Key: model.ProtocolLabel, Value: fmt.Sprint(wire.AgentProtocol)}}
		}
		c.must(&command.AgentRegister{Host: "short", Instance: "i1", MachineID: "short", Protocol: wire.AgentProtocol, Devices: devices})
		const job = `"selector":"pool=short","command":["serve"]`
		wantSame(t, fetchAs[wire.Service](n, clientToken, "PUT", qwenPath, serviceWith(ofAnn(job))).HostLimitSeconds, 7200)
		own := serviceWith(ofAnn(job + `,"max_runtime_seconds":600`))
		wantSame(t, fetchAs[wire.Service](n, clientToken, "PUT", "/v1/services/own", own).HostLimitSeconds, 0)
		wantSame(t, n.shownService().HostLimitSeconds, 7200)
	})
}
