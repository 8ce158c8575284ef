package admin

import (
	"testing"

	"rcd/wire"
)

func TestADrainNamesEachRemainingJobOnce(t *testing.T) {
	var devices []wire.DeviceView
	for _, name := range []string{"gpu0", "gpu1"} {
		device := wire.Device{ID: "box:" + name, Host: "box", Name: name}
		devices = append(devices, wire.DeviceView{Device: device, JobID: "j-1", Holder: "ann"})
	}
	for withHosts, want := range map[bool]string{false: "ann's job j-1 on gpu0-1", true: "ann's job j-1 on box:gpu0-1"} {
		if got := Remaining(devices, withHosts); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
