package describe

import (
	"testing"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/wire"
)

func TestALostHostIsCalledUnreachableOnce(t *testing.T) {
	d := wire.DeviceView{QuarantineCategory: "worker_lost", QuarantineReason: "no contact with its host", HeartbeatAgeSeconds: 360}
	if got, want := StateNote(d, human.Whole), "worker_lost: host unreachable for 6m"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	d.HeartbeatAgeSeconds = 1
	if got, want := StateNote(d, human.Whole), "worker_lost: no contact with its host"; got != want {
		t.Errorf("after the host has returned: got %q, want %q", got, want)
	}
}
