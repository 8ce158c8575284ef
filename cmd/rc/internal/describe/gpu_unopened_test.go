package describe

import (
	"slices"
	"testing"
	"time"

	"rcd/wire"
)

func TestAnUnopenedGPUShowsOnceForAllRanksAndMembers(t *testing.T) {
	w := &wire.UnopenedGPU{JobID: "j-2", Message: "job j-2 has not opened its GPU yet"}
	rows := ShownRows([]wire.JobRow{{ID: "j-2", State: "running", Hosts: 2, Rank: 1, UnopenedGPU: w}, {ID: "j-1", State: "running", Hosts: 2}}, "")
	if got, want := RowState(rows[0], time.Time{}), "running (GPU not opened)"; len(rows) != 1 || got != want {
		t.Errorf("got %d rows and %q, want one with %q", len(rows), got, want)
	}
	if got := ArrayNotes(&wire.ArrayMembers{Array: wire.Array{UnopenedGPU: w}}); !slices.Equal(got, []string{w.Message}) {
		t.Errorf("the notes of an array are %q, want %q", got, w.Message)
	}
}
