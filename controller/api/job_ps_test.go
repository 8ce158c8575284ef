package api

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/jepsen/staterows"
	"rcd/model"
	"rcd/wire"
)

// registerFar registers a second host, with one GPU.
func registerFar(c *cluster) {
	c.must(&command.AgentRegister{
		Host: "far", MachineID: "far", BootID: "boot", Instance: "agent-2", Protocol: c.protocol, Proof: model.Proof{SurvivorsChecked: true},
		Devices: []model.DeviceSpec{{Name: "gpu0", Declared: []model.KV{{Key: "vram", Value: "80G"}}, Detected: []model.KV{{Key: "cpus", Value: "8"}}}},
	})
}

// submitMixed submits every kind of job that /v1/ps shows differently.
func submitMixed(c *cluster, n *node) {
	registerFar(c)
	job := func(submitter, fields string) string {
		return `{"submitter":"` + submitter + `","command":["train","{seed}"],"max_runtime_seconds":60,` + fields + `}`
	}
	n.submit(job("bob", `"device_id":"box:gpu1","name":"lr","env":{"KEY":"`+secret+`"}`))
	n.submitArray(rangeOf(job("ann", `"selector":"vram","name":"lr"`), 5))
	c.start(1)
	for _, member := range []uint64{2, 3} {
		if c.job(member).Host == "box" {
			c.start(member)
		}
	}
	for _, submitter := range []string{"ann", "bob", "cyd"} {
		n.submit(job(submitter, `"selector":"vram","priority":2,"name":"lr"`))
		n.submit(job(submitter, `"device_id":"box:gpu1"`))
		n.submit(job(submitter, `"device_id":"box:gpu0,box:gpu1"`))
		n.submit(job(submitter, `"selector":"cpus","count":2`))
		n.submit(job(submitter, `"selector":"vram","hosts":2`))
		n.submit(job(submitter, `"selector":"vram","after":["j-1"],"after_any":["j-7"]`))
		n.submit(`{"submitter":"` + submitter + `","kind":"hold","reason":"profiling","device_id":"box:gpu1","max_runtime_seconds":60}`)
	}
	n.submitArray(strings.Replace(rangeOf(job("cyd", `"device_id":"box:gpu1"`), 3), "{", `{"at_once":1,`, 1))
	fetchAs[wire.Batch](n, clientToken, "POST", "/v1/jobs:batch", `{"jobs":[`+job("bob", `"selector":"vram"`)+","+job("bob", `"selector":"vram","name":"lr"`)+`]}`)
}

func TestPsRowsMatchRowsDerivedFromTheFullState(t *testing.T) {
	filters := map[string]wire.RowQuery{
		"":                                    {},
		"submitter=ann":                       {Submitter: "ann"},
		"submitter=cyd":                       {Submitter: "cyd"},
		"submitter=nobody":                    {Submitter: "nobody"},
		"name=lr":                             {Name: "lr"},
		"name=lr&submitter=bob":               {Name: "lr", Submitter: "bob"},
		"ids=j-13,j-1,j-5,j-16,j-12,j-5,j-99": {IDs: []string{"j-13", "j-1", "j-5", "j-16", "j-12", "j-99"}},
		"except=bob&in_queue=true&limit=3":    {Except: "bob", InQueue: true, Limit: 3},
		"for_device=box:gpu0":                 {ForDevice: "box:gpu0"},
		"for_device=box:cpu/0":                {ForDevice: "box:cpu/0"},
		"by_submitter=true":                   {BySubmitter: true},
	}
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		submitMixed(c, n)
		for turns, token := range []string{viewerToken, clientToken} {
			n.ask("PATCH", "/v1/settings", fmt.Sprintf(`{"fair_turns":%d}`, turns), 200)
			state := fetchAs[wire.State](n, token, "GET", "/v1/state", "")
			if len(state.Jobs) != 3 || len(state.Queued) != 29 {
				t.Fatalf("%d active and %d queued jobs", len(state.Jobs), len(state.Queued))
			}
			for filter, q := range filters {
				for _, form := range []wire.RowQuery{{}, {ByArray: true}, {ByArray: true, Detail: wire.RowsWide}, {Detail: wire.RowsFull}} {
					q.ByArray, q.Detail = form.ByArray, form.Detail
					path := fmt.Sprintf("/v1/ps?by_array=%t&detail=%s&%s", q.ByArray, q.Detail, filter)
					want, err := json.Marshal(staterows.Of(&state, q))
					if _, got := n.do("GET", path, token, ""); err != nil || got != string(want)+"\n" {
						t.Fatalf("fair_turns %d, %s: %v\n got %swant %s", turns, path, err, got, want)
					}
				}
			}
		}
	})
}

func TestRowsIncludeRecentlyEndedJobsOnRequest(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		job := func(submitter string) string {
			return `{"submitter":"` + submitter + `","device_id":"box:gpu1","command":["true"]}`
		}
		n.submit(job("ann"))
		n.submit(job("bob"))
		n.submitArray(rangeOf(job("ann"), 2))
		n.submit(job("ann"))
		for number := range uint64(4) {
			c.start(number + 1)
			c.finish(number+1, model.EndExited, int32(number), "")
			c.advance(time.Minute)
		}
		for query, want := range map[string]string{
			"":                               "j-5",
			"ended_within=210s":              "j-5 j-4:3:job j-3:2:job j-2:1:job",
			"ended_within=1h&submitter=ann":  "j-5 j-4:3:job j-3:2:job j-1:0:",
			"ended_within=1h&ids=j-2":        "j-2:1:job",
			"ended_within=90s&by_array=true": "j-5 a-3",
		} {
			var got []string
			for _, r := range fetchAs[wire.JobRows](n, viewerToken, "GET", "/v1/ps?"+query, "").Rows {
				if r.FinishedAt != nil {
					r.ID += fmt.Sprintf(":%d:%s", *r.ExitCode, r.Origin)
				}
				got = append(got, r.ID)
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%s: %q, want %s", query, got, want)
			}
		}
		if m := fetchAs[wire.ArrayMembers](n, viewerToken, "GET", "/v1/arrays/a-3/members", "").Members[0]; m.Origin != "job" {
			t.Errorf("a failed member has the origin %q", m.Origin)
		}
	})
}

func TestRowsHaveHoldsRanksAndImages(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		registerFar(c)
		n.submit(`{"submitter":"ann@box","device_id":"box:gpu1","kind":"hold","max_runtime_seconds":86400,"reason":"editor"}`)
		c.start(1)
		n.ask("PATCH", "/v1/settings", `{"idle_after_ms":3600000}`, 200)
		c.advance(40 * time.Minute)
		c.must(&command.Sweep{EpochMS: time.Hour.Milliseconds(), Idle: []model.IdleJob{{JobRef: c.ref(1), IdleMS: (35 * time.Minute).Milliseconds()}}})
		n.submit(submitInside)
		n.submit(`{"submitter":"ann@box","selector":"vram","hosts":2,"command":["true"]}`)
		n.submit(`{"submitter":"ann@box","device_id":"box:gpu1","image":"ubuntu:24.04"}`)
		var got []string
		for _, r := range fetchAs[wire.JobRows](n, viewerToken, "GET", "/v1/ps?submitter=ann@box", "").Rows {
			got = append(got, fmt.Sprintf("%s %d %s%s %t", r.ID, r.Rank, r.Hold, r.Image, r.Idle != nil))
		}
		if want := []string{"j-4 1  false", "j-3 0  false", "j-2 0 j-1 false", "j-1 0  true", "j-5 0 ubuntu:24.04 false"}; !slices.Equal(got, want) {
			t.Errorf("%q, want %q", got, want)
		}
	})
}

func TestAFewRowsOfALongQueueAreASmallResponse(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		const size = 2*rowsInPart + 1
		n.submitArray(rangeOf(submitTrue, size))
		n.submit(strings.NewReplacer("ann@box", "bob", "{", `{"name":"last","priority":-1,`).Replace(submitTrue))
		for query, want := range map[string]int{"submitter=bob": 1, "name=last": 1, "by_array=true": 2, "by_submitter=true": 2, "limit=2": 2} {
			raw := n.ask("GET", "/v1/ps?"+query, "", 200)
			if rows := decode[wire.JobRows](t, raw).Rows; len(rows) != want || len(raw) > 700 {
				t.Errorf("%s: %d rows in %d bytes", query, len(rows), len(raw))
			}
		}
		raw := n.ask("GET", "/v1/ps", "", 200)
		rows := decode[wire.JobRows](t, raw).Rows
		if len(rows) != size+1 || len(raw) > 120*size {
			t.Fatalf("%d rows in %d bytes", len(rows), len(raw))
		}
		for place, row := range rows {
			if row.QueuePlace != place {
				t.Fatalf("row %d: %+v", place, row)
			}
		}
		for _, query := range []string{"detail=all", "ids=a-1", "limit=0", "by_array=perhaps", "ids=j-1" + strings.Repeat(",j-1", wire.MaxRowIDs)} {
			n.ask("GET", "/v1/ps?"+query, "", 400)
		}
	})
}

func TestDevicesAreSelectedByTheController(t *testing.T) {
	withArrays(t, func(t *testing.T, _ *cluster, n *node) {
		n.submit(submitTrue)
		for query, want := range map[string]string{
			"": "box:gpu0 box:gpu1", "prefix=box:gpu1": "box:gpu1", "prefix=ox": "", "ids=box:gpu1,far:gpu0": "box:gpu1",
			"limit=1": "box:gpu0", "use=free": "box:gpu0", "use=outside": "", "use=free&prefix=box:gpu1": "",
		} {
			var ids []string
			for _, d := range fetchAs[[]wire.DeviceView](n, viewerToken, "GET", "/v1/devices?"+query, "") {
				ids = append(ids, d.Device.ID)
			}
			if got := strings.Join(ids, " "); got != want {
				t.Errorf("%s: %q, want %q", query, got, want)
			}
		}
		for _, query := range []string{"use=busy", "limit=0", "ids=" + strings.Repeat("a,", wire.MaxRowIDs) + "a"} {
			n.ask("GET", "/v1/devices?"+query, "", 400)
		}
	})
}

func TestAnArrayIsExpectedToStartWithItsMemberThatPreempts(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		n.submit(`{"submitter":"bob","device_id":"box:gpu1","command":["fill"],"preemptible":true}`)
		c.start(1)
		n.submitArray(rangeOf(`{"submitter":"ann","device_id":"box:gpu1","command":["train","{seed}"],"max_runtime_seconds":7200}`, 3))
		state := fetchAs[wire.State](n, clientToken, "GET", "/v1/state", "")
		for source, rows := range map[string][]wire.JobRow{
			"/v1/ps":    fetchAs[wire.JobRows](n, clientToken, "GET", "/v1/ps?by_array=true", "").Rows,
			"/v1/state": staterows.Of(&state, wire.RowQuery{ByArray: true}).Rows,
		} {
			if array := rows[1]; array.DeviceID != "" || array.ExpectedStart == nil || array.ExpectedStart.After != "j-1" {
				t.Errorf("%s: the array is on %q and starts %+v, want no device and a start after j-1", source, array.DeviceID, array.ExpectedStart)
			}
		}
	})
}
