package api

import (
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func TestThePlanTheJobAndTheTimelineAgreeAboutADrain(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		plan := func() wire.DrainPlan {
			return fetchAs[wire.DrainPlan](n, viewerToken, "GET", "/v1/hosts/box/drain", "")
		}
		job := func() wire.JobView { return fetchAs[wire.JobView](n, viewerToken, "GET", "/v1/jobs/j-1", "") }
		end := func() *time.Time {
			return fetchAs[wire.Timeline](n, viewerToken, "GET", "/v1/timeline?of=box:gpu1", "").Devices[0].Periods[0].End
		}
		n.ask("GET", "/v1/hosts/none/drain", "", 404)
		n.submit(`{"submitter":"ann@box","device_id":"box:gpu1","command":["train"],"max_runtime_seconds":7200,"env":{"` + model.GraceSignalEnv + `":"USR1@1m"}}`)
		c.start(1)
		limit := end()
		effect := model.DrainEffect{When: model.StopsAtDeadline, Then: model.DrainEnds}
		before := plan()
		wantSame(t, []any{len(before.Jobs), before.Jobs[0].Job.ID, before.Jobs[0].Effect, before.Stops(before.Jobs[0])}, []any{1, "j-1", effect, false})
		wantSame(t, []bool{before.Drain == nil, job().Drain == nil, before.Jobs[0].Job.Env == nil}, []bool{true, true, true})

		n.ask("POST", "/v1/hosts/box/drain", `{"deadline_seconds":86400}`, 200)
		view := job()
		wantSame(t, []any{end(), view.LatestEnd()}, []any{limit, view.Job.LatestEnd()})

		n.ask("POST", "/v1/hosts/box/drain", `{"deadline_seconds":1200}`, 200)
		during, view := plan(), job()
		want := during.Drain.Deadline.Add(time.Minute)
		wantSame(t, []any{during.Stops(during.Jobs[0]), view.Drain.Host, view.Drain.Effect}, []any{true, "box", effect})
		wantSame(t, []time.Time{*end(), view.LatestEnd()}, []time.Time{want, want})
	})
}

func TestTheDrainOfOneHostLimitsEveryRankOfAJob(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		for _, host := range []string{"left", "right"} {
			devices := []model.DeviceSpec{{Name: "gpu0", Declared: []model.KV{{Key: "pool", Value: "pair"}}}}
			c.must(&command.AgentRegister{Host: host, Instance: "i1", MachineID: host, Devices: devices})
		}
		n.submit(ofAnn(`"selector":"pool=pair","command":["true"],"hosts":2`))
		n.ask("POST", "/v1/hosts/right/drain", `{"deadline_seconds":1200}`, 200)
		view := fetchAs[wire.JobView](n, viewerToken, "GET", "/v1/jobs/j-1", "")
		wantSame(t, []string{view.Job.Host(), view.Drain.Host}, []string{"left", "right"})
		for rank, host := range []string{"left", "right"} {
			p := fetchAs[wire.Timeline](n, viewerToken, "GET", "/v1/timeline?of="+host, "").Devices[0].Periods[0]
			wantSame(t, []any{p.Hosts, p.Rank, p.End}, []any{2, rank, view.Drain.Drain.Deadline})
		}
	})
}
