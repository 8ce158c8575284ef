package describe

import (
	"testing"

	"rcd/wire"
)

func TestTheRowOfAnArrayHasItsCountsAlsoInANarrowTable(t *testing.T) {
	for want, a := range map[[2]string]wire.Array{
		{"queued (200 jobs)", "200 queued"}:            {State: wire.ArrayQueued, Queued: 200},
		{"running (46/200, 3 failed)", "46/200 ended"}: {State: wire.ArrayRunning, Succeeded: 43, Failed: 3, Running: 4, Queued: 150},
		{"succeeded (200 jobs)", "200 succeeded"}:      {State: wire.ArraySucceeded, Succeeded: 200},
		{"failed (3 of 200)", "3/200 failed"}:          {State: wire.ArrayFailed, Succeeded: 197, Failed: 3},
		{"cancelled (200 jobs)", "200 cancelled"}:      {State: wire.ArrayCancelled, Cancelled: 200},
	} {
		a.ID, a.Size = "a-1", 200
		row := ArrayRow(&a, nil)
		if got := [2]string{stateText(&row), shortArrayState(&row)}; got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}
