package api

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// TestAPreemptionIsShownFromTheClaimToTheHistory checks that the API reports a preemption at every
// stage: when it is planned, after the stop signal, and in the history. Job j-1 runs on one of two
// GPUs, and is preempted for j-2, which needs both.
func TestAPreemptionIsShownFromTheClaimToTheHistory(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		get := func(path string) string { return n.ask("GET", path, "", 200) }
		why := func(id string, want ...string) {
			t.Helper()
			state := fetchAs[wire.Why](n, clientToken, "GET", "/v1/why/"+id, "").State
			for _, part := range want {
				if !strings.Contains(state, part) {
					t.Errorf("%q lacks %q", state, part)
				}
			}
		}
		c.advance(time.Minute)
		n.submit(`{"submitter":"bob","device_id":"box:gpu1","command":["fill"],"preemptible":true,"requeue":true}`)
		c.start(1)
		c.advance(4 * time.Minute)
		if quotas := get("/v1/quotas"); strings.Contains(quotas, "bob") {
			t.Errorf("background work counts for a quota: %s", quotas)
		}
		n.submit(`{"submitter":"ann","device_id":"box:gpu0,box:gpu1","command":["train"],"max_runtime_seconds":600}`)
		n.submit(`{"submitter":"cyd","device_id":"box:gpu0","command":["train"]}`)

		rows := fetchAs[wire.JobRows](n, clientToken, "GET", "/v1/ps", "").Rows
		victim, claimant := rows[0], rows[2]
		if p := victim.Preemption; !victim.Preemptible || !victim.Requeue || p == nil || p.For != "j-2" || p.SignalAt.Sub(*victim.StartedAt).Round(time.Minute) != 10*time.Minute {
			t.Fatalf("%+v, %+v", victim, p)
		}
		if len(claimant.Claim) != 2 || claimant.ExpectedStart == nil || claimant.ExpectedStart.After != "j-1" {
			t.Errorf("%+v", claimant)
		}
		if job := fetchAs[wire.JobView](n, clientToken, "GET", "/v1/jobs/j-1", "").Job; job.Preemption == nil {
			t.Errorf("%+v", job)
		}
		devices := fetchAs[wire.State](n, clientToken, "GET", "/v1/state", "").Devices
		if idle, busy := devices[0], devices[1]; idle.ClaimedFor != "j-2" || idle.Preemptible || !busy.Preemptible || busy.Preemption == nil {
			t.Errorf("%+v", devices)
		}
		described := func(id string) wire.Describe {
			return fetchAs[wire.Describe](n, clientToken, "GET", "/v1/devices/"+id+"/describe", "")
		}
		if idle, busy := described("box:gpu0"), described("box:gpu1"); idle.ClaimedFor != "j-2" || !busy.Preemptible || busy.Preemption == nil {
			t.Errorf("%+v, %+v", idle, busy)
		}
		explained := fetchAs[wire.Explain](n, clientToken, "GET", "/v1/explain?selector=!none", "").Devices
		if idle, busy := explained[0], explained[1]; idle.ClaimedFor != "j-2" || busy.ClaimedFor != "j-2" || idle.Preemptible || !busy.Preemptible {
			t.Errorf("%+v", explained)
		}
		if free := get("/v1/devices?use=free"); strings.Contains(free, "box") {
			t.Errorf("a claimed device is free: %s", free)
		}
		if counts := fetchAs[wire.Status](n, clientToken, "GET", "/v1/status", "").Devices; counts != (wire.DeviceCounts{Total: 2, Busy: 1, Preemptible: 1, Claimed: 1}) {
			t.Errorf("%+v", counts)
		}
		for _, path := range []string{"/v1/queue", "/v1/queue?by_array=true"} {
			if queue := fetchAs[wire.Queue](n, clientToken, "GET", path, "").Jobs; len(queue) != 2 || queue[0].Job.ID != "j-2" || queue[1].QueuePosition != 1 {
				t.Errorf("%s: %+v", path, queue)
			}
		}
		why("j-1", "j-2", "6m")
		why("j-2", "j-1", "6m")
		why("j-3", "j-2")
		why("box:gpu0", "j-2")
		lane := func() []wire.Period {
			return fetchAs[wire.Timeline](n, clientToken, "GET", "/v1/timeline?of=box:gpu1", "").Devices[0].Periods
		}
		if p := lane(); len(p) != 2 || p[0].PreemptedFor != "j-2" || !p[0].Preemptible || p[1].JobID != "j-2" || !p[0].End.Equal(p[1].Start) {
			t.Errorf("%+v", p)
		}

		c.advance(6 * time.Minute)
		c.must(&command.Sweep{})
		if p := fetchAs[wire.JobView](n, clientToken, "GET", "/v1/jobs/j-1", "").Job.Preemption; p == nil || *p != (wire.Preemption{For: "j-2"}) {
			t.Errorf("after the signal: %+v", p)
		}
		c.finish(1, model.EndPreempted, 143, "")
		if p := lane()[0]; p.Attempt != 1 || p.Code != "preempted" || p.End.Sub(p.Start) != 10*time.Minute {
			t.Errorf("%+v", p)
		}
		why("j-1", "preemptible")
		if job := fetchAs[wire.JobView](n, clientToken, "GET", "/v1/jobs/j-1", "").Job; job.Preemption != nil || job.EarlierAttempts[0].StartedAt == nil {
			t.Errorf("%+v", job)
		}
		total := fetchAs[wire.Usage](n, clientToken, "GET", "/v1/usage", "").Total
		if total.BackgroundSeconds != 600 || total.BackgroundJobs != 1 || total.Preemptions != 1 {
			t.Errorf("%+v", total)
		}

		// GET /v1/ps builds the rows of queued jobs in a separate fast path (queuedRow). Check that
		// those rows also count preemptions and requeues.
		c.start(2)
		fetchAs[wire.Job](n, clientToken, "POST", "/v1/jobs/j-2/requeue", `{"submitter":"ann"}`)
		c.finish(2, model.EndRequeued, 143, "")
		var got []string
		for _, r := range fetchAs[wire.JobRows](n, clientToken, "GET", "/v1/ps?ids=j-1,j-2", "").Rows {
			got = append(got, fmt.Sprint(r.ID, " ", r.Preemptible, " ", r.Preemptions, " ", r.Requeues))
		}
		if all := strings.Join(got, ", "); !strings.Contains(all, "j-1 true 1 0") || !strings.Contains(all, "j-2 false 0 1") {
			t.Error(all)
		}
	})
}
