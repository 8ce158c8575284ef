package api

import (
	"fmt"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func TestAChangeKeepsTheJobAndTheOtherOptions(t *testing.T) {
	withServices(t, func(t *testing.T, c *cluster, n *node) {
		const path = qwenPath + "/change"
		n.setService(clientToken, "qwen", `"yield_after_seconds":600,`)
		c.start(1)
		c.reportReady(1, "127.0.0.1:20001")
		c.allowServiceChanges()
		n.refuses(wire.CodeNotFound, "POST", "/v1/services/other/change", clientToken, `{"share":[]}`)
		for _, body := range []string{`{}`, `{"share":["all","bob"]}`, `{"yield_after_seconds":-1}`} {
			n.refuses(wire.CodeBadRequest, "POST", path, clientToken, body)
		}
		for _, step := range [][2]string{
			{`{"share":["eve","bob"]}`, "[bob eve] 600"}, {`{"yield_after_seconds":0}`, "[bob eve] 0"}, {`{"share":[]}`, "[] 0"},
		} {
			s := fetchAs[wire.Service](n, clientToken, "POST", path, step[0])
			wantSame(t, fmt.Sprintf("%s %s %v %d", s.State, s.Job, s.Share, s.YieldAfterSeconds), "ready j-1 "+step[1])
		}
		n.wants(200, "PUT", qwenPath, clientToken, serviceWith(submitAfter(`"preemptible":true`)))
		n.refuses(wire.CodeBadRequest, "POST", path, clientToken, `{"yield_after_seconds":60}`)
	})
}

func TestRerunningAnOldJobRollsItsServiceBack(t *testing.T) {
	withServices(t, func(t *testing.T, c *cluster, n *node) {
		const path, body = "/v1/jobs/j-1/again", `{"submitter":"ann@box"}`
		c.allowServiceChanges()
		n.setService(clientToken, "qwen", `"ready":"/health","yield_after_seconds":600,"share":["eve"],`)
		c.start(1)
		c.reportReady(1, "127.0.0.1:20001")
		wantSame(t, n.setService(clientToken, "qwen", `"ready":"/helth",`).Replaces, "j-1")
		wantSame(t, n.setService(clientToken, "qwen", `"ready":"/heath","share":["bob"],`).Replaces, "")

		n.refuses(command.NotJobOwner, "POST", path, adminToken, body)
		n.refuses(wire.CodeBadRequest, "POST", path, clientToken, `{"submitter":"ann@box","retries":2}`)
		for range 2 {
			wantSame(t, fetchAs[wire.Job](n, clientToken, "POST", path, body, "Idempotency-Key", "once").ID, "j-4")
		}
		s := n.shownService()
		wantSame(t, fmt.Sprintln(s.Job, s.Ready, s.YieldAfterSeconds, s.Share), "j-4 /health 600 [bob]\n")

		n.wants(200, "DELETE", qwenPath, clientToken, "")
		n.setService(adminToken, "qwen", "")
		n.refuses(command.NotJobOwner, "POST", path, clientToken, body)
	})
}

func TestRollingBackToAWokenJobDropsItsAddedPriority(t *testing.T) {
	withServices(t, func(t *testing.T, c *cluster, n *node) {
		c.allowServiceChanges()
		n.setService(clientToken, "qwen", `"yield_after_seconds":1,`)
		c.start(1)
		c.reportReady(1, "127.0.0.1:20001")
		for range 2 {
			n.wants(201, "POST", "/v1/jobs", clientToken, submitAfter(`"priority":3`))
		}
		c.advance(time.Minute)
		c.must(&command.Sweep{EpochMS: 3_600_000, Services: []model.ServiceReport{{JobRef: c.ref(1), Listener: "127.0.0.1:20001", IdleMS: 60_000}}})
		wantSame(t, n.shownService().State, "sleeping")
		c.finish(1, model.EndExited, 0, "")
		c.must(&command.ServiceWake{Name: "qwen"})
		woken := fetchAs[wire.JobView](n, clientToken, "GET", "/v1/jobs/j-4", "").Job
		again := fetchAs[wire.Job](n, clientToken, "POST", "/v1/jobs/j-4/again", `{"submitter":"ann@box"}`)
		if woken.Priority != 3 || again.Priority != 0 {
			t.Errorf("the woken job has the priority %d and the next %d, want 3 and 0", woken.Priority, again.Priority)
		}
	})
}
