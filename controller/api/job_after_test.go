package api

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"rcd/model"
	"rcd/wire"
)

// submitAfter returns the request body submitTrue with additional JSON fields.
func submitAfter(fields string) string { return strings.Replace(submitTrue, "{", "{"+fields+",", 1) }

func TestAJobThatWaitsForAnotherIsListedWithItsReason(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.allowBundles()
		n := c.nodes["c2"]
		n.submit(submitTrue)
		child := n.submit(submitAfter(`"after":["j-1"]`))
		cleanup := n.submit(submitAfter(`"after_any":["j-1"]`))
		n.submit(submitTrue)
		if got := fmt.Sprint(child.State, child.After, child.Gates, cleanup.AfterAny); got != "queued[j-1] [after] [j-1]" {
			t.Errorf("the children: %s", got)
		}
		var listed []string
		for _, j := range decode[wire.Queue](t, n.ask("GET", "/v1/queue", "", 200)).Jobs {
			listed = append(listed, fmt.Sprint(j.Job.ID, " ", j.QueuePosition, " ", j.Waiting.Reasons[0].Code))
		}
		if want := []string{"j-4 1 device_busy", "j-2 0 after", "j-3 0 after"}; !slices.Equal(listed, want) {
			t.Errorf("the queue is %q, want %q", listed, want)
		}
		if state := decode[wire.State](t, n.ask("GET", "/v1/state", "", 200)); len(state.Queued) != 3 || state.ExpectedStarts["j-2"].Note == "" {
			t.Errorf("the state has %d queued jobs, and the starts %+v", len(state.Queued), state.ExpectedStarts)
		}

		c.start(1)
		c.finish(1, model.EndExited, 3, "")
		job := decode[wire.JobView](t, n.ask("GET", "/v1/jobs/j-2", "", 200)).Job
		if job.State != "killed" || job.Code != "dependency_failed" || job.Message != "cancelled (j-1 failed with exit code 3)" || job.Gates != nil {
			t.Errorf("the child of a failed job: %+v", job)
		}
		if c.job(3).State != model.JobAssigned {
			t.Errorf("the job after any result is %s", c.job(3).State)
		}
		if late := n.submit(submitAfter(`"after":["j-1"]`)); late.Code != "dependency_failed" {
			t.Errorf("a job after one that has already failed: %+v", late)
		}
	})
}

func TestAnExplanationCountsTheDependencies(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.allowBundles()
		n := c.nodes["c2"]
		n.submit(submitTrue)
		reason := func(query string) string {
			e := decode[wire.Explain](t, n.ask("GET", "/v1/explain?selector=!none&"+query, "", 200))
			if len(e.Reasons) == 0 {
				return ""
			}
			return e.Reasons[0].Message
		}
		if got := reason("after=j-1"); got != "waiting for j-1 to succeed" {
			t.Errorf("before its end: %q", got)
		}
		c.start(1)
		c.finish(1, model.EndExited, 3, "")
		if got, always := reason("after=j-1"), reason("after_any=j-1"); !strings.Contains(got, "would be cancelled") || always != "" {
			t.Errorf("after its failure: %q, and with any result %q", got, always)
		}
		n.ask("GET", "/v1/explain?selector=!none&after=j-1,j-2", "", 404)
		n.ask("GET", "/v1/explain?selector=!none&after=train", "", 400)
	})
}

func TestADependencyMustBeAKnownJobOrArray(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c2"]
		n.submit(submitTrue)
		c.allowBundles()
		for fields, status := range map[string]int{
			`"after":["j-2"]`: 404, `"after_any":["a-1"]`: 404, `"after":["1"]`: 400, `"after":[""]`: 400, `"after":["j-1"],"no_wait":true`: 400,
			`"after":[` + strings.Repeat(`"j-1",`, model.MaxAfter) + `"j-1"]`: 400,
		} {
			if resp, raw := n.do("POST", "/v1/jobs", clientToken, submitAfter(fields)); resp.StatusCode != status {
				t.Errorf("%.40s: %d %s", fields, resp.StatusCode, raw)
			}
		}
		n.ask("POST", "/v1/jobs:batch", `{"jobs":[`+submitTrue+","+submitAfter(`"after":["j-2"]`)+`]}`, 404)
		if c.jobCount() != 1 {
			t.Errorf("%d jobs", c.jobCount())
		}
	})
}
