package api

import (
	"slices"
	"strings"
	"testing"

	"rcd/fsm/command"
	"rcd/wire"
)

func TestTheMergeHeaderAppliesOnlyToItsOwnSubmission(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		want := func(number uint64, merge bool, what string) {
			t.Helper()
			if got := c.job(number).Merge; got != merge {
				t.Errorf("%s: one pipe is %v, want %v", what, got, merge)
			}
		}
		n.submit(submitTrue, wire.HeaderMerge, "1")
		want(1, false, "below the feature level")

		c.must(&command.MemberPut{ID: "c1", Supports: command.LevelMerge})
		c.must(&command.FeatureRaise{Level: command.LevelMerge})
		n.submit(submitTrue, wire.HeaderMerge, "1", wire.HeaderRequestID, "once")
		want(2, true, "through a follower")
		if repeated := n.submit(submitTrue, wire.HeaderRequestID, "once"); repeated.ID != "j-2" {
			t.Errorf("the same request without the wish has created %s", repeated.ID)
		}

		owner := `{"submitter":"` + c.job(1).Submitter + `"}`
		fetchAs[wire.Job](n, clientToken, "POST", "/v1/jobs/j-2/again", owner)
		want(3, false, "again without the wish")
		fetchAs[wire.Job](n, clientToken, "POST", "/v1/jobs/j-1/again", owner, wire.HeaderMerge, "1")
		want(4, true, "again with the wish")

		n.submit(`{"submitter":"ann@box","kind":"hold","device_id":"box:gpu1","max_runtime_seconds":60}`, wire.HeaderMerge, "1")
		want(5, false, "a hold")
		n.submitArray(rangeOf(submitTrue, 2), wire.HeaderMerge, "1")
		want(6, true, "the first member of an array")
		want(7, true, "the second member of an array")
		fetchAs[wire.Resubmitted](n, clientToken, "POST", "/v1/arrays/a-6/again", `{"job":`+owner+`}`)
		want(8, false, "an array again without the wish")
	})
}

func TestAfterASuccessAProgressBarIsTheLastLineOnlyIfItHasAScoreOrThereIsNoOther(t *testing.T) {
	longBar := strings.Repeat("\r 50%|#####     | 5/10", lastLineBytes) + "\r100%\n"
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		n.submitArray(rangeOf(submitTrue, 5))
		c.runMember(1, "accuracy 0.9\n\r 50%\r100%\n", 0)
		c.runMember(2, "accuracy 0.8\n"+longBar, 0)
		c.runMember(3, longBar, 0)
		c.runMember(4, "accuracy 0.7\n\r 50%", 1)
		c.runMember(5, "loading\n\r 50% acc=0.1\r100% acc=0.6\n"+longBar, 0)
		want := []string{"accuracy 0.9", "accuracy 0.8", "100%", "50%", "100% acc=0.6"}
		for _, via := range []string{"c1", "c2"} {
			if got := c.nodes[via].lastLines("a-1"); !slices.Equal(got, want) {
				t.Errorf("through %s: %q, want %q", via, got, want)
			}
		}
	})
}
