package api

import (
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

const submitLimited = `{"submitter":"ann@box","device_id":"box:gpu0","command":["true"],"max_runtime_seconds":600}`

// A queued job shows why it waits and until when, in cluster time, on every controller. Other jobs
// do not.
func TestAQueuedJobShowsWhyItWaits(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		held := c.nodes["c1"].submit(submitLimited)
		c.start(1)
		started := c.now
		c.nodes["c1"].submit(submitLimited)
		waits := c.nodes["c1"].submit(submitLimited)
		c.advance(100 * time.Second) // without an entry: the log is idle
		for _, node := range []string{"c1", "c2"} {
			_, raw := c.nodes[node].do("GET", "/v1/jobs/"+waits.ID, clientToken, "")
			w := decode[wire.JobView](t, raw).Waiting
			if w == nil || len(w.Reasons) != 2 {
				t.Fatalf("%s: %s", node, raw)
			}
			busy, behind, expected := w.Reasons[0], w.Reasons[1], w.ExpectedStart
			if busy.Code != wire.WaitDeviceBusy || busy.Message == "" || behind.Code != wire.WaitBehind || behind.JobsAhead != 1 {
				t.Errorf("%s: %+v", node, w.Reasons)
			}
			d := busy.Devices[0]
			if d.DeviceID != "box:gpu0" || d.JobID != held.ID || d.Holder != "ann@box" || d.State != "busy" || !d.LatestEnd.Equal(started.Add(621*time.Second).Truncate(time.Second)) {
				t.Errorf("%s: %+v", node, d)
			}
			if !expected.Earliest.Equal(c.now.Truncate(time.Second)) || !expected.Latest.Equal(started.Add((621+620)*time.Second).Truncate(time.Second)) || expected.After == "" {
				t.Errorf("%s: %+v", node, expected)
			}
			_, raw = c.nodes[node].do("GET", "/v1/jobs/"+held.ID, clientToken, "")
			if strings.Contains(raw, "waiting") {
				t.Errorf("a running job waits: %s", raw)
			}
		}
	})
}

func TestExplainIncludesTheQuota(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.must(&command.QuotaSet{User: "*", Devices: 1})
		for _, device := range []string{"box:gpu0", "box:gpu1"} {
			c.nodes["c1"].submit(`{"submitter":"ann@box","device_id":"` + device + `","command":["true"]}`)
		}
		for submitter, want := range map[string]bool{"ann@box": true, "bob@box": false} {
			_, raw := c.nodes["c2"].do("GET", "/v1/explain?selector=cpus>=4&priority=-10&submitter="+submitter, clientToken, "")
			if got := strings.Contains(raw, wire.WaitQuota); got != want {
				t.Errorf("%s: %s", submitter, raw)
			}
		}
	})
}

func TestExplainAcceptsARuntimeOrAJob(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.nodes["c1"].submit(submitLimited)
		c.nodes["c1"].submit(submitLimited)
		ask := func(query string) wire.Explain {
			t.Helper()
			resp, raw := c.nodes["c2"].do("GET", "/v1/explain?"+query, clientToken, "")
			if resp.StatusCode != 200 {
				t.Fatalf("%s: %s", query, raw)
			}
			return decode[wire.Explain](t, raw)
		}
		e := ask("selector=cpus>=4")
		if len(e.Devices) != 2 || e.Devices[0].DeviceID != "box:gpu1" || len(e.Tolerating) != 2 || e.Reasons != nil || !e.ExpectedStart.Latest.Equal(c.now.Add(750*time.Millisecond)) {
			t.Errorf("%+v", e)
		}
		e = ask("selector=cpus>=4&max_runtime_seconds=7200")
		if len(e.Tolerating) != 1 || e.Devices[1].Tolerates || e.Devices[1].CeilingSeconds != 3600 || e.MaxRuntimeSeconds != 7200 {
			t.Errorf("%+v", e)
		}
		e = ask("selector=rack=r3&max_runtime_seconds=7200")
		if e.Reasons[0].Code != wire.WaitNoneTolerates || e.Reasons[0].LargestCeilingSeconds != 3600 || e.ExpectedStart.Latest != nil || e.ExpectedStart.Note == "" {
			t.Errorf("%+v", e)
		}
		e = ask("job=j-2")
		if e.JobID != "j-2" || e.DeviceID != "box:gpu0" || e.MaxRuntimeSeconds != 600 || e.Reasons[0].Code != wire.WaitDeviceBusy || e.Matching[0] != "box:gpu0" {
			t.Errorf("%+v", e)
		}
		for query, want := range map[string]struct {
			status int
			code   string
		}{
			"":                                  {400, "bad_request"},
			"selector=a&job=j-2":                {400, "bad_request"},
			"job=j-2&max_runtime_seconds=5":     {400, "bad_request"},
			"selector=a&max_runtime_seconds=-1": {400, "bad_request"},
			"selector=a&max_runtime_seconds=x":  {400, "bad_request"},
			"selector===":                       {400, "bad_selector"},
			"job=j-1":                           {409, "not_queued"},
			"job=j-77":                          {404, "not_found"},
		} {
			resp, raw := c.nodes["c2"].do("GET", "/v1/explain?"+query, clientToken, "")
			wantError(t, resp, raw, want.status, want.code)
		}
	})
}

// A description contains the sheet of the device or, without one, of its host, and whether a
// quarantine can end automatically.
func TestDescribeShowsSheetAndRecovery(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		describe := func(id string) wire.Describe {
			t.Helper()
			_, raw := c.nodes["c2"].do("GET", "/v1/devices/"+id+"/describe", clientToken, "")
			return decode[wire.Describe](t, raw)
		}
		d := describe("box:gpu0")
		if d.Sheet != "" || d.SheetAgeSeconds != nil || !d.SheetUpdatedAt.IsZero() || d.SheetIsHostWide || d.RecoveriesRemaining != 3 || d.RecoveryWindowSeconds != 3600 {
			t.Errorf("%+v", d)
		}
		c.must(&command.SheetPut{Host: "box", Instance: "agent-1", Sheets: []model.SheetText{{Body: "all"}, {Name: "gpu1", Body: "mine"}}})
		c.advance(40 * time.Second)
		if d = describe("box:gpu0"); d.Sheet != "all" || !d.SheetIsHostWide || *d.SheetAgeSeconds != 40 {
			t.Errorf("%+v", d)
		}
		if d = describe("box:gpu1"); d.Sheet != "mine" || d.SheetIsHostWide || d.SheetUpdatedAt.IsZero() {
			t.Errorf("%+v", d)
		}
		// The job is marked as lost, and the host proves that no process is left.
		c.nodes["c1"].submit(submitLimited)
		c.must(&command.ConfigSet{Settings: []command.Setting{{Name: "retain_disconnected_jobs", Value: 0}}})
		c.advance(time.Hour)
		c.must(&command.Sweep{EpochMS: time.Hour.Milliseconds(), Silent: []command.AgentSilence{{Host: "box", Instance: "agent-1", SilenceMS: 400_000, DetachedMS: 400_000}}})
		if d = describe("box:gpu0"); d.Device.State != "unhealthy" || d.QuarantineCategory != "worker_lost" || d.QuarantineReason == "worker_lost" || d.NotDeclared {
			t.Fatalf("%+v", d)
		}
		c.must(&command.Recover{Host: "box", Instance: "agent-1", Proof: model.Proof{SurvivorsChecked: true, Detail: "looked at 312 processes"}})
		c.advance(5 * time.Second)
		d = describe("box:gpu0")
		if *d.AutomaticReturnsLeft != 2 || *d.AutomaticReturnsWindow != 3600 || len(d.AutomaticReturns) != 1 || d.AutomaticReturns[0].Reason != "worker_lost" {
			t.Errorf("under the older names: %+v", d)
		}
		if d.RecoveriesRemaining != 2 || len(d.Recoveries) != 1 || d.Recoveries[0].Reason != "worker_lost" || d.Recoveries[0].AgeSeconds != 5 || d.ProofDetail != "looked at 312 processes" || d.ManualClear {
			t.Errorf("%+v", d)
		}
		c.must(&command.Recover{Host: "box", Instance: "agent-1", RequireManualClear: true})
		if d = describe("box:gpu0"); !d.ManualClear || d.QuarantineCategory != "" {
			t.Errorf("%+v", d)
		}
		c.must(&command.AgentRegister{Host: "box", MachineID: "machine", BootID: "boot", Instance: "agent-2", Devices: []model.DeviceSpec{{Name: "gpu1"}}})
		if !describe("box:gpu0").NotDeclared || describe("box:gpu1").NotDeclared {
			t.Error("gpu0 must not be declared any more, and gpu1 must be")
		}
	})
}

// A free device shows for which job it is reserved, and jobs behind that one show when they start.
func TestAReservationIsShown(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		held := n.submit(submitLimited)
		large := n.submit(`{"submitter":"bob","selector":"cpus>=4","count":2,"command":["true"],"max_runtime_seconds":600}`)
		later := n.submit(`{"submitter":"cyd","selector":"cpus>=4","command":["true"],"max_runtime_seconds":3600}`)
		state := decode[wire.State](t, n.ask("GET", "/v1/state", "", 200))
		i := slices.IndexFunc(state.Devices, func(d wire.DeviceView) bool { return d.Device.ID == "box:gpu1" })
		if d := state.Devices[i]; d.Device.State != "ready" || d.ReservedFor != large.ID {
			t.Errorf("%+v", d)
		}
		if d := decode[wire.Describe](t, n.ask("GET", "/v1/devices/box:gpu1/describe", "", 200)); d.ReservedFor != large.ID {
			t.Errorf("%+v", d)
		}
		status := decode[wire.Status](t, n.ask("GET", "/v1/status", "", 200))
		if next := status.NextFree; next != nil {
			t.Errorf("the reserved %s is the next free device", next.DeviceID)
		}
		if d := status.Devices; d.Reserved != 1 {
			t.Errorf("%+v, want one reserved device", d)
		}
		if e := state.ExpectedStarts[large.ID]; e.After != held.ID || e.Latest == nil || state.ExpectedStarts[later.ID].After != large.ID {
			t.Errorf("%+v", state.ExpectedStarts)
		}
		if w := decode[wire.JobView](t, n.ask("GET", "/v1/jobs/"+later.ID, "", 200)).Waiting; w.Reasons[0].Code != wire.WaitReserved {
			t.Errorf("%+v", w)
		}
	})
}
