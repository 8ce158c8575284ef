package api

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/scheduler"
	"rcd/wire"
)

func TestExplainGivesAdviceOnRequest(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		c.allowBundles()
		labels := []model.KV{{Key: "pool", Value: "advice"}, {Key: model.ProtocolLabel, Value: "5"}}
		for _, host := range []string{"one", "two"} {
			c.must(&command.AgentRegister{Host: host, Instance: "i1", MachineID: host, Devices: []model.DeviceSpec{{Name: "gpu0", Declared: labels}, {Name: "gpu1", Declared: labels}}})
		}
		want := func(query string, advice ...wire.Advice) {
			t.Helper()
			if e := fetchAs[wire.Explain](n, clientToken, "GET", "/v1/explain?"+query, ""); !slices.Equal(e.Advice, advice) {
				t.Errorf("%s: %+v, want %+v", query, e.Advice, advice)
			}
		}
		const job = `"selector":"pool=advice","command":["true"]`
		n.submit(ofAnn(job + `,"max_runtime_seconds":9000`))
		want("selector=pool=advice&count=2&hosts=2")
		want("selector=pool=advice&count=2&hosts=2&advice=true", wire.Advice{Count: 1}, wire.Advice{Hosts: 1})
		n.submit(ofAnn(job + `,"count":2,"hosts":2`))
		n.submit(ofAnn(job))
		want("job=j-4&advice=true", wire.Advice{MaxRuntimeSeconds: 7200, KeepsPlace: true}, wire.Advice{Preemptible: true})
		want("job=j-4&advice=true&never_preemptible=true&min_runtime_seconds=7201")
		if e := fetchAs[wire.Explain](n, clientToken, "GET", "/v1/explain?selector=pool=advice&preemptible=true", ""); len(e.Reasons) > 0 {
			t.Errorf("a preemptible job would wait: %+v", e.Reasons)
		}
	})
}

func TestAdviceHasTheWaitThatRemains(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		labels := []model.KV{{Key: "pool", Value: "pair"}}
		c.must(&command.AgentRegister{Host: "pair", Instance: "i1", MachineID: "pair", Devices: []model.DeviceSpec{{Name: "gpu0", Declared: labels}, {Name: "gpu1", Declared: labels}}})
		n.submit(ofAnn(`"selector":"pool=pair","command":["true"],"max_runtime_seconds":1200`))
		n.submit(ofAnn(`"selector":"pool=pair","command":["true"],"max_runtime_seconds":36000`))
		want := []wire.Advice{{Count: 1, WaitSeconds: scheduler.OccupationMS(1200) / 1000}}
		if e := fetchAs[wire.Explain](n, clientToken, "GET", "/v1/explain?selector=pool=pair&count=2&advice=true", ""); !slices.Equal(e.Advice, want) {
			t.Errorf("%+v, want %+v", e.Advice, want)
		}
	})
}

func TestAdviceUsesOnlyItsShareOfTheTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var budget adviceBudget
		var used time.Duration
		const cost, period = 100 * time.Millisecond, 10 * time.Minute
		for start := time.Now(); time.Since(start) < period; time.Sleep(time.Millisecond * 20) {
			budget.spend(func() []fsm.Advice {
				time.Sleep(cost)
				used += cost
				return nil
			})
		}
		if share := period / adviceShare; used < share || used > share+adviceBurst+cost {
			t.Errorf("advice has used %s of %s", used, period)
		}
	})
}
