package admin

import (
	"strings"
	"testing"

	"rcd/wire"
)

func TestTheStepsThatSaveResultsOmitNoneSilently(t *testing.T) {
	steps := SaveResultsSteps([]wire.UnfetchedResults{
		{JobID: "j-1", Host: "box", Path: "/my data/j-1"},
		{JobID: "j-2", Host: "far", Path: "/a/j-2"},
		{JobID: "j-1", Host: "box", Path: "/my data/old-j-1"},
		{JobID: "j-3", Host: "box", Path: "/other/j-3"},
		{JobID: "j-4", Kind: wire.UnfetchedLastCopy},
	})
	wants := []string{"-cf - -C '/my data' j-1 old-j-1 -C /other j-3 | tar -xkf -", "-cf - -C /a j-2 |", "j-4"}
	if len(steps) != len(wants) {
		t.Fatalf("got %v, want %q", steps, wants)
	}
	for i, want := range wants {
		if !strings.Contains(steps[i].String(), want) {
			t.Errorf("got %q, want %q", steps[i], want)
		}
	}
}
