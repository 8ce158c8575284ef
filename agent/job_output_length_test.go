package agent

import (
	"slices"
	"testing"

	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

// The leader of a large cluster copies no output beyond this length.
func TestHeartbeatsCarryTheLengthOfARunningJobsOutput(t *testing.T) {
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	a.start1(t, holdOrder(1))
	a.start1(t, insideOrder(wire.OrderStart, 2, "sh", "-c", "echo out; echo err >&2; exec sleep 600"))
	want := wire.OutputLength{JobRef: model.JobRef{Job: 2, Lease: 1}, Length: 8}
	await.True(t, "a length of 8 bytes", func() bool { return slices.Contains(a.OutputLengths(), want) })
}
