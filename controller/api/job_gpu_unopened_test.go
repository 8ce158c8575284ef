package api

import (
	"testing"

	"rcd/wire"
)

func TestAnUnopenedGPUAppearsOnItsJobItsRowAndItsArray(t *testing.T) {
	withArrays(t, func(t *testing.T, c *cluster, n *node) {
		n.submitArray(arrayOf(submitMember))
		c.start(1)
		n.unopened = map[string][]wire.UnopenedJob{"box": {{JobRef: c.ref(1)}}}
		for where, warning := range map[string]*wire.UnopenedGPU{
			"job":   fetchAs[wire.JobView](n, viewerToken, "GET", "/v1/jobs/j-1", "").Job.UnopenedGPU,
			"row":   fetchAs[wire.JobRows](n, viewerToken, "GET", "/v1/ps?by_array=true", "").Rows[0].UnopenedGPU,
			"array": fetchAs[wire.Array](n, viewerToken, "GET", "/v1/arrays/a-1", "").UnopenedGPU,
		} {
			if warning == nil || warning.JobID != "j-1" {
				t.Errorf("the %s has %+v, want a warning about j-1", where, warning)
			}
		}
	})
}
