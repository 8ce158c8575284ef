package api

import (
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// notStarted reports that the host named shelf failed to start a job.
func (c *cluster) notStarted(number uint64, o model.Outcome) {
	c.t.Helper()
	o.JobRef, o.End = c.ref(number), model.EndStartFailed
	c.must(&command.JobFinish{Host: "shelf", Instance: "agent-2", Outcome: o})
}

// preferShelf adds a host named shelf, and makes it the scheduler's first choice for jobs that
// select the label cpus. Of the matching devices, the scheduler prefers the one with the fewest
// labels.
func (c *cluster) preferShelf() {
	c.t.Helper()
	c.registerShelf()
	c.must(&command.LabelsReplace{Host: "shelf", Instance: "agent-2", Source: model.Detected, Sets: []model.DeviceLabels{
		{Name: "gpu0", Labels: []model.KV{{Key: "cpus", Value: "8"}}},
	}})
}

const submitAnywhere = `{"submitter":"ann@box","selector":"cpus","command":["train"]}`

func TestAJobShowsItsRefusals(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		c.preferShelf()
		n.submit(submitAnywhere)
		c.notStarted(1, model.Outcome{Origin: model.OriginHost, Refusal: model.RefusalAccount, Reason: "start: no account"})
		job := fetchAs[wire.JobView](n, clientToken, "GET", "/v1/jobs/j-1", "").Job
		wantSame(t, []any{job.Host(), job.Refusals, job.EarlierAttempts[0].Refused}, []any{"box", 1, true})
		wantSame(t, job.RefusedBy, []wire.Refusal{{Host: "shelf", Cause: "no_account", Message: "no account"}})
	})
}

func TestAnArrayShowsTheHostsThatItAvoids(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		c.preferShelf()
		c.must(&command.JobEnqueue{Jobs: slices.Repeat([]model.JobSpec{{Submitter: "ann", Selector: "cpus", Command: []string{"train"}}}, 8)})
		for range model.MaxMissing {
			c.notStarted(c.machine.View().LiveJobsOn("shelf")[0].Number, model.Outcome{CwdMissing: true})
		}
		if body := n.ask("GET", "/v1/arrays/a-1", "", 200); !strings.Contains(body, `"avoided_hosts":["shelf"]`) {
			t.Error(body)
		}
	})
}

func TestTheStatusNamesAHostThatCannotStartJobs(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		c.registerShelf()
		set := model.DeviceLabels{Name: "gpu0"}
		for key, value := range (model.Inability{Ability: model.AbilityFiles, Detail: "the disk is full", Remedy: "free some space"}).Labels() {
			set.Labels = append(set.Labels, model.KV{Key: key, Value: value})
		}
		c.must(&command.LabelsReplace{Host: "shelf", Instance: "agent-2", Source: model.Detected, Sets: []model.DeviceLabels{set}})
		hosts := fetchAs[[]wire.Host](n, viewerToken, "GET", "/v1/hosts", "")
		wantSame(t, hosts[1].Cannot, []wire.Inability{{Ability: "files", Detail: "the disk is full", Remedy: "free some space"}})
		status := fetchAs[wire.Status](n, viewerToken, "GET", "/v1/status", "")
		named := slices.ContainsFunc(status.Problems, func(p wire.Problem) bool {
			return p.Code == wire.ProblemHostUnable && p.Host == "shelf" && strings.Contains(p.Message, "the disk is full; free some space")
		})
		if !named || status.Health != wire.Degraded {
			t.Errorf("%+v", status)
		}
	})
}

func TestWhyDoesNotSayThatARefusedJobHasEnded(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		c.preferShelf()
		n.submit(submitAnywhere)
		c.notStarted(1, model.Outcome{Origin: model.OriginHost, Refusal: model.RefusalAccount, Reason: "start: no account"})
		if _, steps := n.reasons("j-1"); !strings.Contains(steps, "j-1 failed to start: no account; ") || strings.Contains(steps, "ended") {
			t.Errorf("steps\n%s", steps)
		}
	})
}

func TestWhyExplainsAnUnmountedFileSystemInSentences(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		c.preferShelf()
		n.submit(`{"submitter":"ann@box","device_id":"shelf:gpu0","command":["train"]}`)
		const reason = "start: /mnt/lab is on a file system that is not mounted; ask an operator to mount it; see: rc status"
		c.notStarted(1, model.Outcome{Origin: model.OriginHost, Refusal: model.RefusalDirectory, Reason: reason})
		const want = "ann@box's job j-1 failed because no host can start it. On shelf: /mnt/lab is on a file system that is not mounted. " +
			"Ask an operator to mount it (see rc status)"
		if why, steps := n.reasons("j-1"); !strings.HasPrefix(why.State, want) || !strings.Contains(steps, want) {
			t.Errorf("got %q, want %q; steps\n%s", why.State, want, steps)
		}
	})
}
