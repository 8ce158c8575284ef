package describe

import (
	"testing"

	"rcd/wire"
)

func TestWhyAJobWaitsNamesASuspectDevice(t *testing.T) {
	got := WhyItWaits([]wire.WaitReason{
		{Code: wire.WaitDeviceBusy, Message: "box:gpu0 is held by ann."},
		{Code: wire.WaitDeviceOut, Devices: []wire.WaitDevice{{DeviceID: "box:gpu1", Suspect: "3 quick failures in a row"}}},
		{Code: wire.WaitBehind, JobsAhead: 2},
	})
	if want := "box:gpu0 is held by ann, and box:gpu1 is paused because it or the programs that failed on it may be faulty (rc describe box:gpu1), and 2 jobs are ahead"; got != want {
		t.Errorf("%q", got)
	}
}
