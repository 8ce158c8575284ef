package api

import (
	"strings"
	"testing"

	"rcd/controller/api/auth"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func TestAPausedUserLearnsWhyFromTheStatusAndFromNoWait(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		c.retainLastCopies()
		var labels []model.KV
		for key, value := range model.PausedUsersLabels([]string{"ann@box"}) {
			labels = append(labels, model.KV{Key: key, Value: value})
		}
		c.must(&command.LabelsReplace{Host: "box", Instance: "agent-1", Source: model.Detected, Sets: []model.DeviceLabels{
			{Name: "gpu0", Labels: labels}, {Name: "gpu1", Labels: labels},
		}})
		n.shows("/v1/status", wire.ProblemUserPaused, `"rc files --unfetched"`) // the token has no name

		const job = `{"submitter":"ann@box","device_id":"box:gpu1","command":["train"],"results":["model"],"no_wait":true}`
		refused := decode[wire.Error](t, n.wants(409, "POST", "/v1/jobs", clientToken, job))
		wantSame(t, []any{refused.Code, refused.UserPaused}, []any{wire.CodeNoDevice, true})
	})
}

func TestEachCallerIsShownTheLargestUserAndACommandThatTheyMayRun(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		c.retainLastCopies()
		labels := []model.KV{{Key: "rcd_most_unfetched", Value: "zoe"}, {Key: "rcd_paused_users", Value: "bob,zoe"}}
		c.must(&command.LabelsReplace{Host: "box", Instance: "agent-1", Source: model.Detected, Sets: []model.DeviceLabels{
			{Name: "gpu0", Labels: labels}, {Name: "gpu1", Labels: labels},
		}})
		const job = `{"submitter":"bob","device_id":"box:gpu1","command":["train"],"results":["model"]}`
		id := decode[wire.Job](t, n.wants(201, "POST", "/v1/jobs", clientToken, job)).ID
		for token, listed := range map[string]bool{adminToken: true, viewerToken: false} {
			for _, path := range []string{"/v1/status", "/v1/jobs/" + id, "/v1/why/" + id, "/v1/explain?job=" + id} {
				got := n.wants(200, "GET", path, token, "")
				blamesZoe := strings.Contains(got, "zoe's unfetched results fill") && !strings.Contains(got, "bob's unfetched results fill")
				if !blamesZoe || strings.Contains(got, "rc files --unfetched --user zoe") != listed {
					t.Errorf("%s for %s: want zoe as the cause, and a command: %t\n%s", path, token, listed, got)
				}
			}
		}
		bob := auth.Identity{Role: model.RoleClient, Name: "bob"}
		wantSame(t, unfetchedAdvice(bob, []string{"zoe", "bob"}), " (to list bob's results: rc files --unfetched --user bob)")
		wantSame(t, unfetchedAdvice(bob, []string{"zoe"}), "")
		wantSame(t, unfetchedAdvice(auth.Identity{Role: model.RoleClient}, []string{"zoe", "bob"}), " (to list your results: rc files --unfetched)")

		n.storage.Store(&map[string]*wire.StorageReport{"box": {}})
		wantSame(t, fetchAs[wire.Storage](n, viewerToken, "GET", "/v1/storage?host=box", "").Hosts[0].PausedUsers, []string{"bob", "zoe"})
	})
}
