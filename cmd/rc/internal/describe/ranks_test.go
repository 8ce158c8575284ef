package describe

import (
	"testing"

	"rcd/wire"
)

func TestLongListsOfDevicesAreShort(t *testing.T) {
	for _, c := range []struct {
		job         wire.Job
		short, long string
	}{
		{wire.Job{}, "", ""},
		{wire.Job{DeviceID: "box:gpu0"}, "box:gpu0", "box:gpu0"},
		{wire.Job{DeviceID: "box:gpu0,box:gpu1,box:gpu2"}, "box:gpu0-2", "box:gpu0-2"},
		{wire.Job{DeviceID: "box:gpu0,box:gpu1", Hosts: 2}, "box:gpu0-1 +2", "box:gpu0-1"},
		{wire.Job{DeviceID: "box:gpu0,box:gpu1", Hosts: 2, Rank: 1}, "box:gpu0-1", "box:gpu0-1"},
		{wire.Job{DeviceID: "a:gpu3,b:gpu0,a:gpu1"}, "a:gpu1,gpu3 +1", "a:gpu1,gpu3, b:gpu0"},
	} {
		if short, long := ShortDevices(&c.job), allDevices(&c.job); short != c.short || long != c.long {
			t.Errorf("%q: %q, %q", c.job.DeviceID, short, long)
		}
	}
}
