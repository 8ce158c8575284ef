package api

import (
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func TestTheReasonOfAKillReachesTheOwner(t *testing.T) {
	withServices(t, func(t *testing.T, c *cluster, n *node) {
		const reason = "full disk; filled by ann@box" // "by ann@box" must not be mistaken for a kill by the owner
		stop := func(path, reason string, status int) {
			t.Helper()
			if resp, body := n.do("POST", path, adminToken, `{"submitter":"root","reason":"`+reason+`"}`); resp.StatusCode != status {
				t.Fatalf("%s: %d %s, want %d", path, resp.StatusCode, body, status)
			}
		}
		n.submit(submitTrue)
		n.submit(submitTrue)
		array := n.submitArray(rangeOf(submitTrue, 2))
		byName, byJob := n.setService(clientToken, "qwen", ""), n.setService(clientToken, "other", "")
		paths := []string{"/v1/jobs/j-2/kill", "/v1/jobs/j-1/kill", "/v1/arrays/" + array.ID + "/kill", "/v1/jobs/" + byJob.Job + "/kill", qwenPath + "/stop"}
		c.nodes["c1"].heldLevel = command.LevelServices
		for _, path := range paths {
			stop(path, reason, 409)
		}
		c.nodes["c1"].heldLevel = 0
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelServed})
		c.must(&command.FeatureRaise{Level: command.LevelServed})
		for _, path := range paths {
			stop(path, strings.Repeat("x", 257), 400)
			stop(path, `two\nlines`, 400)
			stop(path, reason, 200)
		}
		for _, j := range c.machine.View().LiveJobsOn("box") {
			c.finish(j.Number, model.EndKilled, -1, "cancelled")
		}
		for _, id := range []string{"j-1", "j-2", "j-3", "j-4", byName.Job, byJob.Job} {
			if job := fetchAs[wire.JobView](n, clientToken, "GET", "/v1/jobs/"+id, "").Job; strings.Count(job.Message, reason) != 1 {
				t.Errorf("%s: %q, want the reason once", id, job.Message)
			}
		}
		for _, path := range []string{"/v1/arrays/" + array.ID, qwenPath, "/v1/services/other"} {
			if body := n.ask("GET", path, "", 200); !strings.Contains(body, reason) {
				t.Errorf("%s lacks the reason: %s", path, body)
			}
		}
	})
}

func TestAnInterruptIsAPlainKillBelowItsLevel(t *testing.T) {
	for level, want := range map[uint32]bool{command.LevelInterrupt - 1: false, command.LevelInterrupt: true} {
		withServices(t, func(t *testing.T, c *cluster, n *node) {
			c.must(&command.MemberPut{ID: "c1", Supports: level})
			c.must(&command.FeatureRaise{Level: level})
			n.submit(submitTrue)
			resp, body := n.do("POST", "/v1/jobs/j-1/kill", adminToken, `{"submitter":"root","interrupt":true}`)
			if j := c.machine.View().Job(1); !j.KillRequested || j.Interrupted != want {
				t.Errorf("level %d: %s %s, and the job is %+v", level, resp.Status, body, j)
			}
		})
	}
}
