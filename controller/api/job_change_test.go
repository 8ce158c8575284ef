package api

import (
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func TestAQueuedJobOrArrayIsChanged(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		refused := func(path, body string, status int, code command.Code) {
			t.Helper()
			resp, raw := n.do("POST", path+"/change", clientToken, body)
			wantError(t, resp, raw, status, string(code))
		}
		limited := strings.Replace(submitTrue, "box:gpu1", "box:gpu0", 1) // gpu0 has a one-hour limit
		n.submit(limited)
		n.submit(limited)
		c.nodes["c1"].heldLevel = command.LevelRequeue - 1
		refused("/v1/jobs/j-2", ofAnn(`"priority":1`), 409, command.FeatureRefused)
		refused("/v1/arrays/a-1", ofAnn(`"priority":1`), 409, command.FeatureRefused)
		c.allowBundles()
		c.nodes["c1"].heldLevel = 0
		n.submitArray(arrayOf(limited))
		for _, path := range []string{"/v1/jobs/j-2", "/v1/arrays/a-3"} {
			refused(path, ofAnn(`"priority":256`), 400, command.PriorityOutOfRange)
			refused(path, ofAnn(`"max_runtime_seconds":3601`), 400, command.RuntimeAboveLimit)
			refused(path, `{"submitter":"ann@box"}`, 400, command.BadRequest)
			refused(path, `{"submitter":"bob","name":"x"}`, 403, command.NotJobOwner)
			refused(path+"9", ofAnn(`"name":"x"`), 404, command.NotFound)
		}
		refused("/v1/jobs/j-1", ofAnn(`"name":"x"`), 409, command.NotChangeable)

		j := fetchAs[wire.Job](n, clientToken, "POST", "/v1/jobs/j-2/change", ofAnn(`"max_runtime_seconds":120,"priority":3,"name":"short"`))
		if j.MaxRuntimeSeconds != 120 || j.Priority != 3 || j.Name != "short" || j.State != "queued" {
			t.Errorf("%+v", j)
		}
		if j = fetchAs[wire.Job](n, clientToken, "POST", "/v1/jobs/j-2/change", ofAnn(`"priority":0,"name":""`)); j.MaxRuntimeSeconds != 120 || j.Priority != 0 || j.Name != "" {
			t.Errorf("after a change to zero values: %+v", j)
		}
		if a := fetchAs[wire.Array](n, clientToken, "POST", "/v1/arrays/a-3/change", ofAnn(`"name":"sweep"`)); a.Name != "sweep" {
			t.Errorf("%+v", a)
		}
		changes := n.audits("").Changes
		if got := brief(changes[len(changes)-1]); got != "ann@box?|client||job.change|a-3 name=sweep|accepted" {
			t.Errorf("audit: %s", got)
		}
		why := fetchAs[wire.Why](n, clientToken, "GET", "/v1/why/j-2", "")
		if text := why.Steps[1].Text; !strings.Contains(text, `time limit 2m, priority 3, name "short" (changed by ann@box`) {
			t.Errorf("why: %s", text)
		}
		n.ask("POST", "/v1/arrays/a-3/kill", `{"submitter":"ann@box"}`, 200)
		refused("/v1/arrays/a-3", ofAnn(`"name":"x"`), 409, command.NotChangeable)
	})
}

func TestAChangeIsRefusedIfTooFewDevicesAllowTheNewLimit(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		labels := []model.KV{{Key: "pool", Value: "pair"}}
		c.must(&command.AgentRegister{Host: "pair", Instance: "i1", MachineID: "pair", Devices: []model.DeviceSpec{
			{Name: "gpu0", Declared: labels, MaxRuntimeS: 3600}, {Name: "gpu1", Declared: labels},
		}})
		both := ofAnn(`"selector":"pool=pair","count":2,"command":["true"]`)
		n.submit(both)
		n.submit(both)
		n.submitArray(arrayOf(both))
		for _, path := range []string{"/v1/jobs/j-2", "/v1/arrays/a-3"} {
			resp, raw := n.do("POST", path+"/change", clientToken, ofAnn(`"max_runtime_seconds":3601`))
			wantError(t, resp, raw, 400, string(command.NoMatchingDevice))
		}
	})
}
