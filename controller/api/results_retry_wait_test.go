package api

import (
	"strings"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/wire"
)

func TestTheWaitOfARetryIsShownAndCanBeEnded(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelRetryWait})
		c.must(&command.FeatureRaise{Level: command.LevelRetryWait})
		c.register()
		n.submit(strings.Replace(submitResults, "{", `{"retries":1,`, 1))
		c.start(1)
		c.advance(70 * time.Minute)
		silence := command.AgentSilence{Host: "box", Instance: "agent-1", SilenceMS: 600_000, DetachedMS: 600_000}
		sweep := &command.Sweep{EpochMS: 2 * time.Hour.Milliseconds(), Silent: []command.AgentSilence{silence}}
		c.must(sweep)

		job := fetchAs[wire.JobView](n, clientToken, "GET", "/v1/jobs/j-1", "")
		if job.RetryAt == nil || (job.RetryAt.Sub(*job.NoContactSince)-time.Hour).Abs() > time.Second {
			t.Fatalf("a job of an hour is retried at %v, without contact since %v", job.RetryAt, job.NoContactSince)
		}
		until, advice := job.RetryAt.Format(time.RFC3339), "rc change j-1 --stop-waiting"
		n.shows("/v1/why/j-1", until, advice)
		n.shows("/v1/ps", `"no_contact":true`)
		n.shows("/v1/status", wire.ProblemRetryWaits, until, advice, "waiting for files that only this host has", `"rc why j-1"`)
		for _, p := range fetchAs[wire.Status](n, clientToken, "GET", "/v1/status", "").Problems {
			if p.Command == advice {
				t.Errorf("the recommended command of %s discards the job's work", p.Code)
			}
		}

		n.wants(200, "POST", "/v1/jobs/j-1/change", clientToken, ofAnn(`"stop_waiting":true`))
		c.must(sweep)
		if job = fetchAs[wire.JobView](n, clientToken, "GET", "/v1/jobs/j-1", ""); job.RetryAt != nil || job.Job.State != "queued" {
			t.Errorf("the job is %s, and waits until %v", job.Job.State, job.RetryAt)
		}
	})
}
