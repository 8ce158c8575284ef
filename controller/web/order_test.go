package web

import (
	"testing"

	"rcd/wire"
)

func TestTheTimelineHasTheHostsInTheOrderOfTheirNames(t *testing.T) {
	// The API sorts by ID, in which a digit is before the colon.
	lanes, _ := lanesByRack([]wire.DeviceTimeline{{DeviceID: "box2:gpu0"}, {DeviceID: "box:gpu0"}})
	if lanes[0].DeviceID != "box:gpu0" {
		t.Errorf("the first lane is %s, want box:gpu0", lanes[0].DeviceID)
	}
}

func TestARequestShowsOnlyTheSelectorThatWasTyped(t *testing.T) {
	for selector, want := range map[string]string{
		"host=box,vram":      "2 GPUs with host=box",
		"host=box,vram>=40G": "2 devices with host=box,vram>=40G",
		"host=box,!vram":     "2 devices with host=box,!vram",
	} {
		if got := requested(&wire.Job{Selector: selector, Count: 2}); got != want {
			t.Errorf("%s: got %q, want %q", selector, got, want)
		}
	}
}
