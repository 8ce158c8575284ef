package api

import (
	"testing"

	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func TestTheSurviveHeaderAddsRetriesOnlyToResumableJobs(t *testing.T) {
	withResults(t, func(t *testing.T, c *cluster, n *node) {
		const stoppable = `"results":["out"],"preemptible":true`
		retries := func(fields string, headers ...string) int {
			return n.submit(ofAnn(`"device_id":"box:gpu0","command":["true"],"max_runtime_seconds":60,`+fields), headers...).Retries
		}
		if got := retries(stoppable, wire.HeaderSurvive, "1"); got != 0 {
			t.Errorf("below the feature level, the job has %d retries", got)
		}
		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelMerge})
		c.must(&command.FeatureRaise{Level: command.LevelMerge})
		if got := retries(stoppable); got != 0 {
			t.Errorf("without the wish, the job has %d retries", got)
		}
		for fields, want := range map[string]int{
			stoppable: 3, `"results":["out"],"requeue":true`: 3, stoppable + `,"retries":1`: 1,
			`"results":["out"]`: 0, `"preemptible":true`: 0, `"from":["j-1"],"no_results":true,"preemptible":true`: 0,
		} {
			if got := retries(fields, wire.HeaderSurvive, "1"); got != want {
				t.Errorf("with %s, the job has %d retries, want %d", fields, got, want)
			}
		}
		again := fetchAs[wire.Job](n, clientToken, "POST", "/v1/jobs/j-1/again", `{"submitter":"`+c.job(1).Submitter+`"}`, wire.HeaderSurvive, "1")
		if number, _ := model.ParseJobID(again.ID); again.Retries != 3 || c.job(number).Merge {
			t.Errorf("repeated with the wish, the job has %d retries, or one pipe", again.Retries)
		}
	})
}
