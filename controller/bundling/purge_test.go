package bundling

import (
	"testing"
	"time"

	"rcd/fsm"
)

func TestAPurgeSparesOtherJobsResultsAndSubmissionsInProgress(t *testing.T) {
	inCluster(t, func(t *testing.T, c *cluster) {
		last := c.finish("ann", "ab", fsm.KeptBundle{Last: true})
		second := c.finish("ann", "cd", fsm.KeptBundle{})
		abandoned, submitting := treeOf("ann", "ef"), treeOf("ann", "gh")
		c.must(c.upload(abandoned))
		time.Sleep(leaseTime + tick)
		c.must(c.upload(submitting))
		time.Sleep(3 * tick)

		c.leader().Purge(t.Context(), last.owner, nil, nil) // as if the leader knew of no other job
		c.on(abandoned)
		for _, b := range []tree{last, second, submitting} {
			c.on(b, "c1", "c2", "c3")
		}
	})
}
