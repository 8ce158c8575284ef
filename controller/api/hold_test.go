package api

import (
	"errors"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"rcd/controller/api/eventlog"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/relay"
	"rcd/wire"
)

const (
	submitHold    = `{"submitter":"ann@box","device_id":"box:gpu1","kind":"hold","max_runtime_seconds":600,"session_seconds":30}`
	submitInside  = `{"submitter":"ann@box","hold":"j-1","command":["nvidia-smi"]}`
	beatOfAnn     = `{"submitter":"ann@box"}`
	pathHeartbeat = "/v1/jobs/j-1/heartbeat"
)

// RecordHeartbeat stores the hold.
func (n *node) RecordHeartbeat(hold uint64) { n.beats.Store(&hold) }

// lastHeartbeat returns the hold with the last heartbeat since the last call, or 0.
func (n *node) lastHeartbeat() uint64 {
	if hold := n.beats.Swap(nil); hold != nil {
		return *hold
	}
	return 0
}

// holding runs f with a cluster in which ann has a running hold, j-1.
func holding(t *testing.T, f func(t *testing.T, c *cluster)) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.nodes["c2"].submit(submitHold)
		c.start(1)
		f(t, c)
	})
}

// silence reports to the lease table that the client of j-1 was silent for d, or with 0 that it is
// in contact again.
func (c *cluster) silence(d time.Duration) {
	c.t.Helper()
	c.advance(d)
	c.must(&command.Sweep{EpochMS: time.Hour.Milliseconds(), Sessions: []command.SessionSilence{{Job: 1, SilenceMS: d.Milliseconds()}}})
}

func TestAHeartbeatReachesTheLeaderWithoutALogEntry(t *testing.T) {
	holding(t, func(t *testing.T, c *cluster) {
		before, proposals := c.machine.Index(), c.proposals.Load()
		for _, via := range []string{"c1", "c2", "c3"} {
			for _, body := range []string{"", " ", "{}", beatOfAnn} {
				resp, raw := c.nodes[via].do("POST", pathHeartbeat, clientToken, body)
				if resp.StatusCode != 200 || strings.TrimSpace(raw) != `{"state":"running","kill_requested":false,"session_seconds":30}` {
					t.Fatalf("%s at %s: %d %s", body, via, resp.StatusCode, raw)
				}
				if hold := c.nodes["c1"].lastHeartbeat(); hold != 1 || resp.Header.Get(wire.HeaderLeader) != "c1" {
					t.Fatalf("at %s: the leader received a heartbeat of hold %d", via, hold)
				}
			}
		}
		if c.machine.Index() != before || c.proposals.Load() != proposals {
			t.Errorf("heartbeats created %d entries", c.machine.Index()-before)
		}
		c.lead("")
		elected := time.AfterFunc(3*time.Second, func() { c.lead("c3") })
		defer elected.Stop()
		if resp, raw := c.nodes["c2"].do("POST", pathHeartbeat, clientToken, beatOfAnn); resp.StatusCode != 200 || c.nodes["c3"].lastHeartbeat() != 1 {
			t.Errorf("through a change of leader: %d %s", resp.StatusCode, raw)
		}
		c.lead("")
		resp, raw := c.nodes["c2"].do("POST", pathHeartbeat, clientToken, beatOfAnn)
		wantError(t, resp, raw, 503, "no_leader")
	})
}

func TestHeartbeatRefusals(t *testing.T) {
	holding(t, func(t *testing.T, c *cluster) {
		c.nodes["c1"].submit(`{"submitter":"ann@box","device_id":"box:gpu0","command":["true"]}`)
		_, raw := c.nodes["c1"].do("POST", "/v1/jobs", adminToken, submitHold) // j-3, queued, with another token
		if job := decode[wire.Job](t, raw); job.ID != "j-3" || job.SessionSeconds != 30 {
			t.Fatal(raw)
		}
		refused := func(id, token, body string, status int, code, wantText string) {
			t.Helper()
			for _, via := range []string{"c1", "c2"} {
				resp, raw := c.nodes[via].do("POST", "/v1/jobs/"+id+"/heartbeat", token, body)
				wantError(t, resp, raw, status, code)
				if !strings.Contains(raw, wantText) {
					t.Errorf("%s: %s does not contain %q", id, raw, wantText)
				}
			}
		}
		refused("j-9", clientToken, beatOfAnn, 404, "not_found", "")
		refused("j-", clientToken, beatOfAnn, 404, "not_found", "complete ID")
		refused("j-1", clientToken, `{"submitter":"bob@box"}`, 403, "not_job_owner", "ann@box")
		refused("j-3", clientToken, "", 403, "not_job_owner", "ann@box")
		refused("j-2", clientToken, beatOfAnn, 400, "bad_request", "no session")
		refused("j-1", clientToken, "[", 400, "bad_request", "")
		refused("j-1", workerToken, beatOfAnn, 403, "forbidden", "")
		refused("j-1", "", beatOfAnn, 401, "unauthorized", "")
		for _, n := range c.nodes {
			if hold := n.lastHeartbeat(); hold != 0 {
				t.Errorf("%s recorded a refused heartbeat of %d", n.id, hold)
			}
		}
		// Callers with the token of the submit, and admins, need not send a submitter.
		for _, token := range []string{clientToken, adminToken} {
			if resp, raw := c.nodes["c2"].do("POST", pathHeartbeat, token, ""); resp.StatusCode != 200 {
				t.Errorf("%d %s", resp.StatusCode, raw)
			}
		}
		c.nodes["c1"].do("POST", "/v1/jobs/j-1/kill", clientToken, beatOfAnn)
		if resp, raw := c.nodes["c2"].do("POST", pathHeartbeat, clientToken, beatOfAnn); resp.StatusCode != 200 || !strings.Contains(raw, `"kill_requested":true`) {
			t.Errorf("while it is stopped: %d %s", resp.StatusCode, raw)
		}
		c.finish(1, model.EndKilled, 143, "cancelled")
		refused("j-1", clientToken, beatOfAnn, 409, "job_ended", "cancelled")
	})
}

func TestAJobInsideAHoldIsPlacedAtOnceAndTheHoldKeepsTheDevice(t *testing.T) {
	holding(t, func(t *testing.T, c *cluster) {
		hold := c.job(1)
		inside := c.nodes["c3"].submit(submitInside)
		if inside.State != "assigned" || inside.Hold != "j-1" || inside.DeviceID != "box:gpu1" || inside.Lease != model.LeaseID(hold.Lease) {
			t.Errorf("%+v", inside)
		}
		c.start(2)
		shown := func(when string) {
			t.Helper()
			_, raw := c.nodes["c2"].do("GET", "/v1/devices", clientToken, "")
			for _, d := range decode[[]wire.DeviceView](t, raw) {
				if d.Device.ID == "box:gpu1" && (d.JobID != "j-1" || d.Kind != "hold" || d.Holder != "ann@box" || !slices.Equal(d.Command, []string{"hold"})) {
					t.Errorf("%s: %+v", when, d)
				}
			}
		}
		shown("while the hold runs")
		c.nodes["c1"].do("POST", "/v1/jobs/j-1/release", clientToken, beatOfAnn)
		if j := c.job(2); !j.KillRequested || j.KillBy != "hold j-1 ended" {
			t.Errorf("after the release: %+v", j)
		}
		c.finish(1, model.EndKilled, 143, "")
		shown("while what ran inside is being ended")
		c.finish(2, model.EndKilled, 143, "hold j-1 ended")
		if d := c.machine.View().Device("box:gpu1"); d.State != model.DeviceReady {
			t.Errorf("after both: %v", d.State)
		}
	})
}

func TestRejectionsInsideAHoldNameTheNextStep(t *testing.T) {
	field := func(body, name, value string) string {
		return strings.Replace(body, "{", `{"`+name+`":`+value+`,`, 1)
	}
	array := func(bodies ...string) string { return `{"jobs":[` + strings.Join(bodies, ",") + `]}` }
	refused := func(t *testing.T, c *cluster, body string, status int, code, wantText string) {
		t.Helper()
		for _, via := range []string{"c1", "c2"} {
			before := c.machine.Digest()
			path := "/v1/jobs"
			if strings.Contains(body, `"jobs"`) {
				path += ":batch"
			}
			resp, raw := c.nodes[via].do("POST", path, clientToken, body)
			wantError(t, resp, raw, status, code)
			if !strings.Contains(raw, wantText) || c.machine.Digest() != before {
				t.Errorf("%s: %s does not contain %q", body, raw, wantText)
			}
		}
	}
	holding(t, func(t *testing.T, c *cluster) {
		c.nodes["c1"].submit(`{"submitter":"ann@box","device_id":"box:gpu0","command":["true"]}`)
		c.nodes["c1"].submit(submitHold) // j-3, queued
		of := func(id string) string { return strings.Replace(submitInside, "j-1", id, 1) }
		refused(t, c, of("j-9"), 404, "not_found", "j-9")
		refused(t, c, of("gpu0"), 400, "bad_request", "complete ID")
		refused(t, c, of("j-2"), 400, "bad_request", "not a hold")
		refused(t, c, of("j-3"), 409, "hold_waiting", "wait")
		refused(t, c, strings.Replace(submitInside, "ann", "bob", 1), 403, "not_job_owner", "ann@box")
		refused(t, c, field(submitInside, "device_id", `"box:gpu0"`), 400, "bad_request", "box:gpu0")
		refused(t, c, field(submitInside, "selector", `"rack"`), 400, "bad_request", "omit")
		refused(t, c, field(submitInside, "priority", "1"), 400, "bad_request", "omit")
		refused(t, c, field(submitInside, "no_wait", "true"), 400, "bad_request", "omit")
		refused(t, c, field(submitInside, "session_seconds", "30"), 400, "bad_request", "hold")
		refused(t, c, strings.Replace(submitHold, `"session_seconds":30`, `"session_seconds":14`, 1), 400, "bad_request", "15")
		refused(t, c, strings.Replace(submitHold, `"session_seconds":30`, `"session_seconds":3601`, 1), 400, "bad_request", "1h")
		refused(t, c, array(submitInside, of("j-3")), 409, "hold_waiting", "ob 2 of the array")
		refused(t, c, array(submitInside, strings.Replace(submitInside, "ann", "bob", 1)), 403, "not_job_owner", "ob 2 of the array")
		refused(t, c, array(slices.Repeat([]string{submitInside}, 65)...), 409, "hold_full", "64")

		for range 64 {
			c.nodes["c3"].submit(submitInside)
		}
		refused(t, c, submitInside, 409, "hold_full", "try again when some have ended")
		for job := range uint64(64) {
			c.start(job + 4)
			c.finish(job+4, model.EndExited, 0, "")
		}
		taken := c.nodes["c2"].submit(submitInside, "Idempotency-Key", "k")
		if again := c.nodes["c3"].submit(submitInside, "Idempotency-Key", "k"); again.ID != taken.ID {
			t.Errorf("repeated: %s, first %s", again.ID, taken.ID)
		}
		c.nodes["c1"].do("POST", "/v1/jobs/j-1/kill", clientToken, beatOfAnn)
		refused(t, c, submitInside, 409, "hold_ended", "create a new one")
		refused(t, c, array(submitInside), 409, "hold_ended", "create a new one")
	})
}

func TestAJobInsideAHoldIsValidatedWithTheImageOfTheHold(t *testing.T) {
	holding(t, func(t *testing.T, c *cluster) {
		lines := strings.Replace(submitInside, "{", `{"env":{"X":"a\nb"},`, 1)
		c.nodes["c1"].submit(lines)
		c.must(&command.LabelsReplace{Host: "box", Instance: "agent-1", Source: model.Declared, Sets: []model.DeviceLabels{
			{Name: "gpu0", Labels: []model.KV{{Key: model.ProtocolLabel, Value: strconv.Itoa(wire.AgentProtocol)}}}}})
		hold := c.nodes["c1"].submit(strings.NewReplacer("{", `{"image":"ubuntu:24.04",`, "gpu1", "gpu0").Replace(submitHold))
		c.start(3)
		lines = strings.Replace(lines, "j-1", hold.ID, 1)
		for path, body := range map[string]string{"/v1/jobs": lines, "/v1/jobs:batch": `{"jobs":[` + lines + `]}`} {
			resp, raw := c.nodes["c2"].do("POST", path, clientToken, body)
			wantError(t, resp, raw, 400, "bad_request")
		}
	})
}

func TestJobsCanBeListedByHold(t *testing.T) {
	holding(t, func(t *testing.T, c *cluster) {
		for range 3 {
			c.nodes["c1"].submit(submitInside)
		}
		c.nodes["c1"].submit(`{"submitter":"ann@box","device_id":"box:gpu0","command":["true"]}`)
		c.start(2)
		c.finish(2, model.EndExited, 0, "")
		if pages := c.nodes["c2"].pages("hold=j-1&limit=2", func(int) {}); !slices.EqualFunc(pages, [][]string{{"j-4", "j-3"}, {"j-2"}}, slices.Equal) {
			t.Errorf("%q", pages)
		}
		if pages := c.nodes["c2"].pages("hold=j-5", func(int) {}); len(pages[0]) != 0 {
			t.Errorf("inside a job: %q", pages)
		}
		resp, raw := c.nodes["c2"].do("GET", "/v1/jobs?hold=1", clientToken, "")
		wantError(t, resp, raw, 400, "bad_request")
		_, raw = c.nodes["c2"].do("GET", "/v1/jobs?hold=j-1&limit=1", clientToken, "")
		cursor := url.QueryEscape(decode[wire.JobList](t, raw).NextCursor)
		resp, raw = c.nodes["c2"].do("GET", "/v1/jobs?hold=j-3&cursor="+cursor, clientToken, "")
		wantError(t, resp, raw, 400, "bad_request")

		waiting := c.nodes["c3"].waits("/v1/jobs?hold=j-1&index=" + c.at())
		c.start(5) // outside the hold
		time.Sleep(time.Second)
		select {
		case early := <-waiting:
			t.Fatalf("response to a job outside the hold: %+v", early)
		default:
		}
		c.start(3)
		if got := <-waiting; got.status != 200 || !strings.Contains(got.raw, `"running"`) {
			t.Errorf("%+v", got)
		}
	})
}

func TestEventsReportTheSilenceAndReturnOfAHoldsClient(t *testing.T) {
	holding(t, func(t *testing.T, c *cluster) {
		c.silence(15 * time.Second)
		_, raw := c.nodes["c2"].do("GET", "/v1/jobs/j-1", clientToken, "")
		if job := decode[wire.JobView](t, raw).Job; !job.SessionSilent || job.State != "running" {
			t.Errorf("half of it: %s", raw)
		}
		c.silence(0)
		c.silence(30 * time.Second)
		if _, raw = c.nodes["c2"].do("GET", "/v1/jobs/j-1", clientToken, ""); !c.job(1).KillRequested {
			t.Errorf("all of it: %s", raw)
		}
		var names []string
		for _, r := range eventlog.Read(c.nodes["c2"].events, eventlog.After(0), 100).Records {
			if event, err := r.WireEvent(1); err == nil && strings.HasPrefix(event.Event, "hold.") {
				names = append(names, event.Event+" "+string(event.Payload))
			}
		}
		want := []string{
			`hold.session_silent {"job_id":"j-1","state":"running"}`, `hold.session_heard {"job_id":"j-1","state":"running"}`,
			`hold.session_silent {"job_id":"j-1","state":"running"}`,
		}
		if !slices.Equal(names, want) {
			t.Errorf("%q", names)
		}
	})
}

func TestAttachToATerminalInsideAHold(t *testing.T) {
	holding(t, func(t *testing.T, c *cluster) {
		c.nodes["c1"].submit(strings.Replace(submitInside, "{", `{"stdio":"tty",`, 1))
		c.start(2)
		_, resp, err := c.nodes["c2"].dialStream(t.Context(), "/v1/jobs/j-2/attach?take_over=true&submitter=bob%40box")
		if !errors.Is(err, relay.ErrNotUpgraded) || resp.StatusCode != 403 {
			t.Fatalf("another writer: %v", err)
		}
		_, _ = io.Copy(io.Discard, resp.Body)
		resp.Body.Close()
		conn, resp, err := c.nodes["c2"].dialStream(t.Context(), "/v1/jobs/j-2/attach?take_over=true&submitter=ann%40box")
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if frame, err := wire.ReadFrame(conn, nil); err != nil || resp.StatusCode != 101 || frame.Type != wire.FrameAck {
			t.Errorf("%+v %v", frame, err)
		}
	})
}

// TestForceReleasesAHoldWithUnfinishedJobs: the hold ended before its host was lost, and a job
// inside it has no result yet. Users know the ID of the hold, so they release that.
func TestForceReleasesAHoldWithUnfinishedJobs(t *testing.T) {
	holding(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.submit(submitInside)
		c.start(2)
		c.finish(1, model.EndExited, 0, "")
		refused := func(token, body, code, what string) {
			t.Helper()
			resp, raw := n.do("POST", "/v1/jobs/j-1/release", token, body)
			wantError(t, resp, raw, map[string]int{"not_releasable": 409, "not_job_owner": 403}[code], code)
			if !strings.Contains(raw, what) {
				t.Errorf("%s does not contain %q", raw, what)
			}
		}
		const force = `{"submitter":"root","force":true}`
		refused(clientToken, beatOfAnn, "not_releasable", "j-2")
		refused(clientToken, `{"submitter":"ann@box","force":true}`, "not_job_owner", "administrator")
		refused(adminToken, force, "not_releasable", "j-2") // its host is in contact
		c.nodes["c1"].detached.Store(true)
		refused(adminToken, force, "not_releasable", "j-2") // its silence was not reported yet
		c.advance(time.Minute)
		c.must(&command.Sweep{EpochMS: 60_000, Silent: []command.AgentSilence{{Host: "box", Instance: "agent-1", SilenceMS: 20_000, DetachedMS: 20_000}}})
		resp, raw := n.do("POST", "/v1/jobs/j-1/release", adminToken, force)
		if job := decode[wire.Job](t, raw); resp.StatusCode != 200 || job.ID != "j-1" || job.State != "succeeded" {
			t.Errorf("%d %s", resp.StatusCode, raw)
		}
		if j := c.job(2); j.State != model.JobKilled || c.machine.View().Lease(j.Lease) != nil {
			t.Errorf("%+v", j)
		}
		refused(adminToken, force, "not_releasable", "already ended")
	})
}

// TestOnlyTheOwnerReadsForwardedConnections: they can contain the token of a notebook.
func TestOnlyTheOwnerReadsForwardedConnections(t *testing.T) {
	holding(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		for _, command := range []string{`["rcd","forward"]`, `["cat"]`} {
			n.submit(`{"submitter":"ann@box","hold":"j-1","stdio":"pipe","command":` + command + `}`)
		}
		c.start(2)
		c.start(3)
		for _, token := range []string{otherToken, viewerToken} {
			resp, raw := n.do("GET", "/v1/jobs/j-2/attach", token, "", "Accept", wire.StreamMediaType)
			wantError(t, resp, raw, 403, "not_job_owner")
		}
		conn, _, err := n.dialStream(t.Context(), "/v1/jobs/j-3/attach")
		if err != nil {
			t.Fatalf("another job: %v", err)
		}
		conn.Close()
	})
}

func TestAJobShowsItsContainer(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		c.must(&command.LabelsReplace{Host: "box", Instance: "agent-1", Source: model.Declared, Sets: []model.DeviceLabels{
			{Name: "gpu1", Labels: []model.KV{{Key: model.ProtocolLabel, Value: strconv.Itoa(wire.AgentProtocol)}}}}})
		job := n.submit(strings.Replace(submitTrue, "{", `{"image":"ubuntu:24.04","mounts":["/data:ro"],`, 1))
		if row := c.job(1); job.Image != "ubuntu:24.04" || !slices.Equal(job.Mounts, []string{"/data:ro"}) || row.Image != job.Image || !slices.Equal(row.Mounts, job.Mounts) {
			t.Errorf("%+v", job)
		}
		for _, more := range []string{`"image":"--privileged",`, `"image":"dir:/root",`, `"image":"x","mounts":["data"],`, `"mounts":["/data"],`} {
			resp, raw := n.do("POST", "/v1/jobs", clientToken, strings.Replace(submitTrue, "{", "{"+more, 1))
			wantError(t, resp, raw, 400, wire.CodeBadRequest)
		}
	})
}

// TestAJobShowsWhomItNotifies: a cluster that sends no webhooks rejects the submit.
func TestAJobShowsWhomItNotifies(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		body := strings.Replace(submitTrue, "{", `{"notify":["ann","bob"],`, 1)
		if job := c.nodes["c2"].submit(body); !slices.Equal(job.Notify, []string{"ann", "bob"}) {
			t.Errorf("%+v", job)
		}
		c.mu.Lock()
		c.term++
		c.mu.Unlock()
		c.must(&command.EpochBegin{Node: "c1", WallMS: c.now.UnixMilli()})
		resp, raw := c.nodes["c2"].do("POST", "/v1/jobs", clientToken, body)
		wantError(t, resp, raw, 400, wire.CodeBadRequest)
		if !strings.Contains(raw, "--webhook-url") {
			t.Error(raw)
		}
	})
}
