package api

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

const (
	// submitMember is the JSON job from which the tests create arrays. It requires the GPU
	// box:gpu1, so an array's jobs run one at a time.
	submitMember = `{"submitter":"ann@box","name":"lr","device_id":"box:gpu1","command":["train","--seed={seed}","{lr}"],"env":{"KEY":"` + secret + `-{seed}"}}`
	sampleAxes   = `[{"name":"seed","values":["1","2"]},{"name":"lr","values":["a","b"]}]`
)

// arrayOf returns the request body for a four-member array with job as its template.
func arrayOf(job string) string { return `{"each":` + sampleAxes + `,"job":` + job + `}` }

// rangeOf returns the request body for a job array whose seed parameter runs from 0 to size-1.
func rangeOf(job string, size int) string {
	values := make([]string, size)
	for i := range values {
		values[i] = strconv.Quote(strconv.Itoa(i))
	}
	return `{"each":[{"name":"seed","values":[` + strings.Join(values, ",") + `]}],"job":` + job + `}`
}

func withArrays(t *testing.T, f func(t *testing.T, c *cluster, n *node)) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.allowBundles()
		f(t, c, c.nodes["c2"])
	})
}

// fetchAs sends a request that must succeed.
func fetchAs[T any](n *node, token, method, path, body string, headers ...string) T {
	n.cluster.t.Helper()
	resp, raw := n.do(method, path, token, body, headers...)
	if resp.StatusCode >= 300 {
		n.cluster.t.Fatalf("%s %s: %d %s", method, path, resp.StatusCode, raw)
	}
	return decode[T](n.cluster.t, raw)
}

func (n *node) submitArray(body string, headers ...string) wire.Array {
	n.cluster.t.Helper()
	return fetchAs[wire.Array](n, clientToken, "POST", "/v1/arrays", body, headers...)
}

func (n *node) members(id, query string) wire.ArrayMembers {
	n.cluster.t.Helper()
	return fetchAs[wire.ArrayMembers](n, viewerToken, "GET", "/v1/arrays/"+id+"/members?"+query, "")
}

// runMember simulates the whole run of a job that has been assigned a GPU: the job starts, prints
// text, and exits with code after two seconds.
func (c *cluster) runMember(number uint64, text string, code int32) {
	c.t.Helper()
	c.start(number)
	c.spool(number).print(text)
	c.advance(2 * time.Second)
	c.finish(number, model.EndExited, code, "")
}

func tally(a wire.Array) string {
	return fmt.Sprint(a.State, " ", a.Queued, a.Running, a.Succeeded, a.Failed, a.Cancelled)
}

func TestAnArrayHasAJobForEachCombination(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		body := strings.Replace(arrayOf(submitMember), "{", `{"at_once":2,"max_fails":1,"more":1,`, 1)
		a := n.submitArray(body, "Idempotency-Key", "mine")
		if a.ID != "a-1" || a.Name != "lr" || a.Size != 4 || a.AtOnce != 2 || a.MaxFails != 1 || tally(a) != "running 3 1 0 0 0" ||
			fmt.Sprint(a.Axes, a.Command) != "[seed lr] [train --seed={seed} {lr}]" {
			t.Errorf("%+v", a)
		}
		own := fetchAs[wire.JobView](n, clientToken, "GET", "/v1/jobs/j-3", "").Job
		if fmt.Sprint(own.Array, *own.ArrayIndex, own.Each, own.Command) != "a-12 map[lr:a seed:2] [train --seed=2 a]" || own.Env["KEY"] != secret+"-2" {
			t.Errorf("%+v", own)
		}
		for _, path := range []string{"/v1/jobs/j-3", "/v1/jobs?array=a-1", "/v1/state", "/v1/ps?detail=full", "/v1/ps?by_array=true", "/v1/queue?by_array=true", "/v1/arrays/a-1", "/v1/arrays/a-1/members", "/v1/raft/log"} {
			if raw := n.ask("GET", path, "", 200); strings.Contains(raw, secret) {
				t.Errorf("%s shows the environment to an administrator: %s", path, raw)
			}
		}
		state := fetchAs[wire.State](n, viewerToken, "GET", "/v1/state", "")
		if len(state.Arrays) != 1 || len(state.Queued) != 3 || fmt.Sprint(state.Devices[1].Command) != "[train --seed=1 a]" {
			t.Errorf("%+v", state)
		}

		c.runMember(1, "", 0)
		c.runMember(2, "", 3)
		again := n.submitArray(body, "Idempotency-Key", "mine")
		if again.ID != "a-1" || c.jobCount() != 4 || again.Failed != 1 || !strings.Contains(again.Message, "fail") {
			t.Errorf("repeated: %+v", again)
		}
	})
}

func TestMembersAreListedByResultAndInPages(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		n.submit(submitTerminal)
		n.submitArray(arrayOf(submitMember))
		n.submit(submitTrue)
		c.runMember(2, "", 0)
		c.runMember(3, "", 3)
		c.start(4)
		c.advance(time.Second)
		for query, want := range map[string]string{
			"":                    "j-2 0 [1 a] succeeded 2000, j-3 1 [1 b] failed 2000, j-4 2 [2 a] running 1000, j-5 3 [2 b] queued 0, ",
			"result=failed":       "j-3 1 [1 b] failed 2000, ",
			"result=cancelled":    "",
			"tasks=3,0-1&limit=2": "j-2 0 [1 a] succeeded 2000, j-3 1 [1 b] failed 2000, j-5",
			"limit=1&cursor=j-3":  "j-3 1 [1 b] failed 2000, j-4",
		} {
			page, got := n.members("a-2", query), ""
			for _, m := range page.Members {
				got += fmt.Sprintf("%s %d %v %s %d, ", m.JobID, m.Index, m.Values, m.Result, m.DurationMS)
			}
			if got += page.NextCursor; got != want {
				t.Errorf("%q: %s, want %s", query, got, want)
			}
		}
		if got := fmt.Sprint(n.pages("limit=3&array=a-2", func(int) {})); got != "[[j-5 j-4 j-3] [j-2]]" {
			t.Errorf("jobs %s", got)
		}
		for _, path := range []string{"/v1/arrays/a-2/members?result=lost", "/v1/arrays/a-2/members?cursor=x", "/v1/arrays/a-2/members?tasks=3-1", "/v1/arrays/a-2/members?limit=0", "/v1/jobs?array=j-2"} {
			n.ask("GET", path, "", 400)
		}
	})
}

func TestMembersFromSbatchAreSelectedByTaskID(t *testing.T) {
	withArrays(t, func(t *testing.T, _ *cluster, n *node) {
		n.submitArray(`{"each":[{"name":"array_task","values":["2","10","17"]}],"job":` + submitTrue + `}`)
		if got := n.members("a-1", "tasks=1,17").Members; len(got) != 1 || got[0].JobID != "j-3" {
			t.Errorf("got %+v, want only j-3", got)
		}
	})
}

func TestKillEndsAWholeArrayOfItsOwner(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.ask("POST", "/v1/jobs:batch", `{"jobs":[`+submitTrue+","+submitTrue+`]}`, 201)
		c.nodes["c1"].heldLevel = command.LevelArrays - 1
		for path, body := range map[string]string{"/v1/arrays": arrayOf(submitTrue), "/v1/arrays/a-1/kill": ""} {
			resp, raw := n.do("POST", path, adminToken, body)
			wantError(t, resp, raw, 409, string(command.FeatureRefused))
		}
		c.allowBundles()
		c.nodes["c1"].heldLevel = 0
		kill := func(token, id string) wire.Array {
			return fetchAs[wire.Array](n, token, "POST", "/v1/arrays/"+id+"/kill", `{"submitter":"ann@box"}`)
		}
		if a := n.submitArray(arrayOf(submitMember)); a.State != wire.ArrayQueued {
			t.Errorf("behind the batch: %+v", a)
		}
		if a := kill(clientToken, "a-3"); tally(a) != "cancelled 0 0 0 0 4" || a.FinishedAt == nil {
			t.Errorf("%+v", a)
		}
		if a := kill(adminToken, "a-1"); a.Queued != 0 || a.Axes != nil || (c.job(1).KillBy == "" && !c.job(1).State.Terminal()) {
			t.Errorf("batch: %+v", a)
		}
		resp, raw := n.do("POST", "/v1/arrays/a-3/kill", adminToken, "")
		wantError(t, resp, raw, 409, string(command.NotCancellable))
		changes := n.audits("").Changes
		if got := brief(changes[len(changes)-4]) + " " + brief(changes[len(changes)-3]); got != "ann@box?|client||job.enqueue|a-3|accepted ann@box?|client||job.kill|a-3|accepted" {
			t.Errorf("audit: %s", got)
		}
	})
}

func TestMixingUpJobAndArrayIDsSuggestsTheRightID(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		n.submitArray(arrayOf(submitMember))
		n.submit(submitTrue)
		for request, want := range map[string]string{
			"GET /v1/jobs/a-1":           "/v1/arrays/a-1",
			"GET /v1/jobs/a-1/logs":      "such as j-1",
			"POST /v1/jobs/a-1/kill":     "/v1/arrays/a-1",
			"GET /v1/jobs/a-9":           "no such array",
			"GET /v1/arrays/a-2":         "j-2 is a member of a-1",
			"GET /v1/arrays/a-5/members": "j-5 is not a member",
			"POST /v1/arrays/j-3/kill":   "j-3 is a member of a-1",
			"POST /v1/arrays/a-9/kill":   "a-9",
		} {
			method, path, _ := strings.Cut(request, " ")
			if raw := n.ask(method, path, "{}", 404); !strings.Contains(raw, want) {
				t.Errorf("%s: %s, want %s", request, raw, want)
			}
		}
	})
}

func TestAnInvalidArrayCreatesNothing(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		job := func(old, new string) string { return arrayOf(strings.Replace(submitTrue, old, new, 1)) }
		selector := func(text string) string { return job(`"device_id":"box:gpu1"`, `"selector":"`+text+`"`) }
		refused := func(body string, status int, code string, headers ...string) {
			t.Helper()
			before := c.jobCount()
			resp, raw := n.do("POST", "/v1/arrays", clientToken, body, headers...)
			wantError(t, resp, raw, status, code)
			if c.jobCount() != before {
				t.Errorf("%.200s has created jobs", body)
			}
		}
		for _, body := range []string{
			`{"job":` + submitTrue + `}`, `{"job":` + submitTrue + `,"each":[{"name":"a b","values":["1"]}]}`,
			strings.Replace(arrayOf(submitTrue), "{", `{"at_once":-1,`, 1),
			job("{", `{"idempotency_key":"k",`), job("{", `{"no_wait":true,`), job("{", `{"stdio":"tty",`), job("{", `{"session_seconds":30,`),
			job(`"device_id":"box:gpu1"`, `"selector":"cpus>=1","hosts":2`),
		} {
			refused(body, 400, wire.CodeBadRequest)
		}
		refused(arrayOf(submitTrue), 400, wire.CodeBadRequest, wire.HeaderQueueSession, "30")
		refused(rangeOf(submitTrue, model.MaxMembers+1), 400, "array_too_large")
		refused(selector("rack>"), 400, "bad_selector")
		refused(selector("rack=none"), 400, "no_matching_device")
		refused(job("gpu1", "gpu9"), 400, "unknown_device")
		refused(job("{", `{"priority":11,`), 400, "priority_out_of_range")
		refused(job(`gpu1"`, `gpu0","max_runtime_seconds":7200`), 400, "runtime_above_ceiling")
		refused(job("{", `{"env":{"A":"`+strings.Repeat("v", 65<<10)+`"},`), 413, "env_too_large")
		refused(arrayOf(submitBundle), 409, wire.CodeBundleMissing)

		n.ask("PATCH", "/v1/settings", `{"max_selectors":1,"max_finished":0}`, 200)
		n.submitArray(selector("cpus>=1"), "Idempotency-Key", "mine")
		refused(selector("cpus>=2"), 429, "too_many_selectors")
		n.submitArray(arrayOf(submitTrue), "Idempotency-Key", "gone")
		n.ask("POST", "/v1/arrays/a-5/kill", "", 200)
		c.must(&command.JobPrune{Limit: 100})
		refused(arrayOf(submitTrue), 404, wire.CodeNotFound, "Idempotency-Key", "gone")
		n.ask("PATCH", "/v1/settings", `{"max_queued":5}`, 200)
		refused(arrayOf(submitTrue), 429, "queue_full")
	})
}

func TestMembersShareABundleAndAStartTime(t *testing.T) {
	withBundle(t, func(t *testing.T, c *cluster, n *node) {
		n.submitArray(arrayOf(submitBundle), "Idempotency-Key", "mine", wire.HeaderStartWithin, "60000")
		if j := c.job(4); j.Bundle == nil || j.Bundle.Bytes == 0 || j.StartByMS == 0 {
			t.Errorf("%+v", j)
		}
		other := strings.Replace(submitBundle, sampleID, strings.Repeat("0", len(sampleID)), 1)
		if a := n.submitArray(arrayOf(other), "Idempotency-Key", "mine"); a.ID != "a-1" {
			t.Errorf("a repetition with other files: %+v", a)
		}
	})
}

func TestAReadOfAnArrayWaitsForItsMembersOnly(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		n.submitArray(arrayOf(submitMember))
		reads := []<-chan later{n.waits("/v1/arrays/a-1?index=" + c.at()), n.waits("/v1/arrays/a-1/members?index=" + c.at())}
		n.submit(submitTrue)
		time.Sleep(10 * time.Second)
		n.ask("POST", "/v1/jobs/j-4/kill", "{}", 200)
		for _, read := range reads {
			if got := <-read; got.took < 10*time.Second || got.took > 11*time.Second || !strings.Contains(got.raw, `"cancelled":1`) {
				t.Errorf("%+v", got)
			}
		}
	})
}

func TestTheQueueShowsAnArrayOnce(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		n.submitArray(arrayOf(submitMember))
		n.submit(submitTrue)
		n.submitArray(arrayOf(submitMember))
		q := fetchAs[wire.Queue](n, viewerToken, "GET", "/v1/queue?by_array=true&limit=1", "")
		if q.Total != 8 || len(q.Jobs) != 1 || q.Jobs[0].Job.ID != "j-5" || q.Jobs[0].QueuePosition != 4 || q.MoreArrays != 1 ||
			len(q.Arrays) != 1 || q.Arrays[0].Next.Job.ID != "j-2" || q.Arrays[0].Next.Waiting == nil {
			t.Errorf("%+v", q)
		}
		timeline := fetchAs[wire.Timeline](n, viewerToken, "GET", "/v1/timeline?of=box:gpu1", "")
		if periods := timeline.Devices[0].Periods; periods[0].Array != "a-1" {
			t.Errorf("%+v", periods)
		}
	})
}

func TestResponsesDoNotRepeatLargeTextForEachMember(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		const size = 300
		large := strings.Repeat("v", 30<<10)
		job := strings.NewReplacer("{", `{"env":{"A":"`+large+`"},`, `"true"`, `"echo","`+large+`"`).Replace(submitTrue)
		n.submitArray(strings.Replace(rangeOf(job, size), "[", `[{"name":"text","values":["`+large+`"]},`, 1))
		_, raw := n.do("GET", "/v1/state", clientToken, "")
		queued := decode[wire.State](t, raw).Queued
		first, last := queued[0], queued[len(queued)-1]
		if len(raw) > 2*maxRepeatedBytes || len(queued) != size-1 || first.Abridged || first.Env["A"] != large ||
			!last.Abridged || last.Env != nil || last.Array != "a-1" || *last.ArrayIndex != size-1 {
			t.Errorf("%d bytes, %d jobs, the last is %.300v", len(raw), len(queued), last)
		}
		if page := n.members("a-1", ""); page.NextCursor == "" || len(page.Members) == size {
			t.Errorf("%d members in one page", len(page.Members))
		}
		for _, entry := range decode[wire.RaftLog](t, n.ask("GET", "/v1/raft/log?n=1", "", 200)).Entries {
			if len(entry.Effects) != maxEffects+1 {
				t.Errorf("%d effects", len(entry.Effects))
			}
		}
	})
}

// lastLines returns the last log line of each job in array id, or "missing" where that line is
// unavailable. It reads only the first page of jobs.
func (n *node) lastLines(id string) (lines []string) {
	n.cluster.t.Helper()
	for _, m := range n.members(id, "last_line=true").Members {
		if m.LastLineMissing {
			m.LastLine += "missing"
		}
		lines = append(lines, m.LastLine)
	}
	return lines
}
