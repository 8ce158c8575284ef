package api

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

const visionPath = "/v1/groups/vision"

func (c *cluster) allowGroups() {
	c.t.Helper()
	c.must(&command.MemberPut{ID: "c1", Supports: command.LevelGroups})
	c.must(&command.FeatureRaise{Level: command.LevelGroups})
}

// withGroups runs a test against a follower in a cluster that supports groups. The users ann and
// bob have the tokens rc_ann and rc_bob.
func withGroups(t *testing.T, f func(t *testing.T, c *cluster, n *node)) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.allowServices()
		c.allowGroups()
		c.token("rc_ann", "ann", model.RoleClient, 0)
		c.token("rc_bob", "bob", model.RoleClient, 0)
		f(t, c, c.nodes["c2"])
	})
}

func (n *node) setGroup(body string) wire.Group {
	n.cluster.t.Helper()
	return fetchAs[wire.Group](n, adminToken, "PATCH", visionPath, body)
}

func TestAChangeOfAGroupKeepsOmittedFields(t *testing.T) {
	withGroups(t, func(t *testing.T, c *cluster, n *node) {
		for _, step := range []struct{ body, want string }{
			{`{"members":["bbo","ann"],"hosts":["new","box"]}`, "[ann bbo] [box new] preemptible [new] [bbo]"},
			{`{"guests":"none"}`, "[ann bbo] [box new] none [new] [bbo]"},
			{`{"members":["bob"]}`, "[bob] [box new] none [new] []"},
			{`{"hosts":[],"guests":"preemptible"}`, "[bob] [] preemptible [] []"},
		} {
			g := n.setGroup(step.body)
			if got := fmt.Sprint(g.Members, g.Hosts, " ", g.Guests, " ", g.NotJoined, g.WithoutToken); got != step.want {
				t.Errorf("after %s: %s, want %s", step.body, got, step.want)
			}
		}
		n.setGroup(`{"members":["eve"],"hosts":["box"]}`)
		want := []wire.Group{{Name: "vision", Members: []string{"eve"}, Hosts: []string{"box"}, Guests: wire.GuestsPreemptible}}
		if got := fetchAs[[]wire.Group](n, viewerToken, "GET", "/v1/groups", ""); !reflect.DeepEqual(got, want) {
			t.Errorf("a viewer gets %+v, want %+v, which does not show who has a token", got, want)
		}
		if got := fetchAs[wire.GroupRemoved](n, adminToken, "DELETE", visionPath, ""); !slices.Equal(got.Hosts, []string{"box"}) {
			t.Errorf("removal: %+v, want the host box", got)
		}
		resp, raw := n.do("DELETE", visionPath, adminToken, "")
		wantError(t, resp, raw, 404, wire.CodeNotFound)
	})
}

func TestInvalidGroupsAreRefused(t *testing.T) {
	withGroups(t, func(t *testing.T, c *cluster, n *node) {
		n.setGroup(`{"hosts":["box"]}`)
		before := c.machine.View().Groups()
		resp, raw := n.do("PATCH", "/v1/groups/speech", adminToken, `{"hosts":["box"]}`)
		wantError(t, resp, raw, 403, string(command.HostOfGroup))
		resp, raw = n.do("PATCH", visionPath, adminToken, `{"guests":"all"}`)
		wantError(t, resp, raw, 400, wire.CodeBadRequest)
		var names []string
		for i := range model.MaxGroupMembers + 1 {
			names = append(names, fmt.Sprintf(`"user%d"`, i))
		}
		resp, raw = n.do("PATCH", visionPath, adminToken, `{"members":[`+strings.Join(names, ",")+`]}`)
		wantError(t, resp, raw, 400, string(command.LimitExceeded))
		if after := c.machine.View().Groups(); !reflect.DeepEqual(before, after) {
			t.Errorf("the groups have changed to %+v", after)
		}
	})
}

func TestAGroupListsTheForeignJobsThatRemain(t *testing.T) {
	withGroups(t, func(t *testing.T, c *cluster, n *node) {
		n.submitAs("rc_ann", `{"device_id":"box:gpu0","command":["true"],"preemptible":true,"max_runtime_seconds":600}`)
		fetchAs[wire.Service](n, "rc_bob", "PUT", qwenPath, `{"job":`+submitTrue+`,"yield_after_seconds":900}`)
		c.start(1)
		service := wire.ForeignJob{ID: "j-2", Kind: "job", Submitter: "bob", Host: "box", Service: "qwen", YieldAfterSeconds: 900}
		if got := n.setGroup(`{"hosts":["box"]}`).Foreign; !reflect.DeepEqual(got, []wire.ForeignJob{service}) {
			t.Errorf("with guests: %+v, want %+v", got, service)
		}
		got := n.setGroup(`{"members":["bob"],"guests":"none"}`).Foreign
		end := time.UnixMilli(c.job(1).StartedAtMS).Add(10 * time.Minute)
		if len(got) != 1 || got[0].ID != "j-1" || !got[0].Preemptible || got[0].EndsBy == nil || got[0].EndsBy.Sub(end).Abs() > time.Second {
			t.Errorf("without guests: %+v, want j-1 until %s", got, end)
		}
	})
}

func TestGroupsAndHardLimitsNeedTheirFeatureLevel(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		c.must(&command.QuotaSet{User: "ann", Devices: 4})
		for _, r := range [][3]string{
			{"PATCH", visionPath, `{"members":["ann"]}`}, {"DELETE", visionPath, ""},
			{"POST", "/v1/quotas", `{"user":"ann","max":1}`}, {"POST", "/v1/quotas", `{"user":"ann","unset_max":true}`},
		} {
			resp, raw := n.do(r[0], r[1], adminToken, r[2])
			wantError(t, resp, raw, 409, string(command.FeatureRefused))
		}
		if devices, _ := c.machine.View().Quota("ann"); devices != 4 {
			t.Errorf("the soft quota is %d, want 4", devices)
		}
	})
}

func TestTheSoftQuotaAndTheHardLimitAreIndependent(t *testing.T) {
	withGroups(t, func(t *testing.T, c *cluster, n *node) {
		n.submitAs("rc_ann", submitHold)
		for _, step := range []struct{ body, want string }{
			{`"max":0`, `"max":0,"in_use":1,"counted":1`},
			{`"devices":4`, `"devices":4,"max":0,"in_use":1,"counted":1`},
			{`"max":8`, `"devices":4,"max":8,"in_use":1,"counted":1`},
			{`"devices":null`, `"max":8,"in_use":1,"counted":1`},
			{`"devices":2,"max":3`, `"devices":2,"max":3,"in_use":1,"counted":1`},
			{`"unset_max":true`, `"devices":2,"in_use":1`},
			{`"unset_devices":true,"max":5`, `"max":5,"in_use":1,"counted":1`},
			{`"unset_devices":true,"unset_max":true`, `"in_use":1`},
		} {
			resp, raw := n.do("POST", "/v1/quotas", adminToken, `{"user":"ann",`+step.body+`}`)
			_, list := n.do("GET", "/v1/quotas", viewerToken, "")
			if want := `[{"user":"ann",` + step.want + `}]`; strings.TrimSpace(list) != want {
				t.Errorf("after %s (%d %s): %s, want %s", step.body, resp.StatusCode, raw, list, want)
			}
		}
		resp, raw := n.do("POST", "/v1/quotas", adminToken, `{"user":"ann","max":1,"unset_max":true}`)
		wantError(t, resp, raw, 400, wire.CodeBadRequest)
	})
}

func TestDevicesOfAGroupAreForeignToOtherUsers(t *testing.T) {
	withGroups(t, func(t *testing.T, c *cluster, n *node) {
		for id, n := range c.nodes {
			n.peer = &wire.RaftPeer{ID: id, Voter: true}
		}
		n.submitAs("rc_ann", `{"device_id":"box:gpu0","command":["true"]}`) // gpu0 has a time limit
		c.start(1)
		n.setGroup(`{"members":["ann"],"hosts":["box"]}`)
		for token, foreign := range map[string]bool{"rc_ann": false, viewerToken: false, "rc_bob": true, adminToken: true} {
			d := fetchAs[[]wire.DeviceView](n, token, "GET", "/v1/devices", "")[1]
			described := fetchAs[wire.Describe](n, token, "GET", "/v1/devices/box:gpu1/describe", "")
			if d.Group != "vision" || d.Foreign != foreign || described.Foreign != foreign {
				t.Errorf("%s: %+v and %+v, want foreign: %t", token, d, described.DeviceView, foreign)
			}
			s := fetchAs[wire.Status](n, token, "GET", "/v1/status", "")
			if s.Devices.Free != 1 || (s.Devices.Foreign == 1) != foreign || (s.NextFree == nil) != foreign {
				t.Errorf("%s: %+v, next %+v, want foreign: %t", token, s.Devices, s.NextFree, foreign)
			}
		}
		for _, row := range []struct {
			token, query string
			foreign      int
		}{{"rc_ann", "", 0}, {"rc_bob", "", 2}, {"rc_bob", "&preemptible=true", 0}, {clientToken, "&submitter=ann", 2}} {
			e := fetchAs[wire.Explain](n, row.token, "GET", "/v1/explain?selector=cpus"+row.query, "")
			if len(e.Foreign) != row.foreign || (len(e.Free) == 0) != (row.foreign > 0) {
				t.Errorf("%+v: %+v", row, e)
			}
		}
		if h := fetchAs[[]wire.Host](n, viewerToken, "GET", "/v1/hosts", "")[0]; h.Group != "vision" {
			t.Errorf("the host has the group %q, want vision", h.Group)
		}
	})
}

// TestEveryRouteRefusesAJobThatGroupsOrTheLimitForbid checks that every route that submits or
// changes a job rejects one that could never run. There are two hosts, box and far, and far limits
// jobs to one minute. The user ann is then barred from box, either because another group owns it or
// by a hard limit of zero GPUs, so no host can run a longer job of hers.
func TestEveryRouteRefusesAJobThatGroupsOrTheLimitForbid(t *testing.T) {
	for code, changes := range map[command.Code][]any{
		command.HostOfGroup: {&command.GroupSet{Name: "speech", SetHosts: true, Hosts: []string{"box"}}},
		command.AboveMax: {
			&command.GroupSet{Name: "vision", SetHosts: true, Hosts: []string{"far"}, SetMembers: true, Members: []string{"ann"}},
			&command.QuotaSet{User: "*", KeepDevices: true, SetMax: true},
		},
	} {
		withGroups(t, func(t *testing.T, c *cluster, n *node) {
			const short = `{"selector":"cpus","command":["true"],"max_runtime_seconds":30}`
			c.must(&command.AgentRegister{
				Host: "far", MachineID: "far", BootID: "boot", Instance: "agent-2", Protocol: c.protocol, Proof: model.Proof{SurvivorsChecked: true},
				Devices: []model.DeviceSpec{{Name: "gpu0", MaxRuntimeS: 60, Declared: []model.KV{{Key: "cpus", Value: "8"}}}},
			})
			c.must(&command.HostDrain{Host: "box"})
			c.must(&command.HostDrain{Host: "far"})
			n.submitAs("rc_ann", short)
			n.wants(201, "POST", "/v1/arrays", "rc_ann", rangeOf(short, 2))
			n.wants(200, "PUT", qwenPath, "rc_ann", serviceWith(submitTrue))
			n.wants(200, "POST", qwenPath+"/stop", "rc_ann", "")
			for _, change := range changes {
				c.must(change)
			}
			const longer = `{"max_runtime_seconds":600}`
			for path, body := range map[string]string{
				"/v1/jobs": submitTrue, "/v1/jobs:batch": `{"jobs":[` + submitTrue + `]}`, "/v1/arrays": arrayOf(submitTrue),
				"/v1/jobs/j-1/again": longer, "/v1/arrays/a-2/again": `{"job":` + longer + `}`,
				"/v1/jobs/j-1/extend": longer, "/v1/jobs/j-1/change": longer, "/v1/arrays/a-2/change": longer, qwenPath + "/start": "",
			} {
				resp, raw := n.do("POST", path, "rc_ann", body)
				wantError(t, resp, raw, 403, string(code))
			}
			n.refuses(code, "PUT", qwenPath, "rc_ann", serviceWith(submitTrue))
		})
	}
}

func TestPsAndExplainShowJobsBlockedByTheHardLimit(t *testing.T) {
	withGroups(t, func(t *testing.T, c *cluster, n *node) {
		const job = `{"selector":"cpus","command":["true"]}`
		c.must(&command.QuotaSet{User: "*", KeepDevices: true, SetMax: true, Max: 1})
		for range 3 {
			n.submitAs("rc_ann", job)
		}
		for token, want := range map[string]bool{"rc_ann": true, "rc_bob": false} {
			if raw := n.wants(200, "GET", "/v1/explain?selector=cpus", token, ""); strings.Contains(raw, wire.WaitLimit) != want {
				t.Errorf("%s: %s, want the limit: %t", token, raw, want)
			}
		}
		n.submitAs("rc_bob", job)
		n.submit(submitTrue)
		n.submitAs("rc_ann", `{"selector":"cpus","command":["true"],"preemptible":true}`)
		var got []string
		for _, row := range fetchAs[wire.JobRows](n, viewerToken, "GET", "/v1/ps", "").Rows {
			if row.AtMax {
				got = append(got, row.ID)
			}
		}
		if want := []string{"j-2", "j-3"}; !slices.Equal(got, want) {
			t.Errorf("%v wait for the limit, want %v", got, want)
		}
	})
}
