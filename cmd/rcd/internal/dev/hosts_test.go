package dev

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"rcd/wire"
)

func TestInvalidHostsAreRejectedBeforeAnythingIsCreated(t *testing.T) {
	for _, test := range []struct {
		hosts int
		gpus  bool
		want  error
	}{{0, false, errHosts}, {-1, false, errHosts}, {maxHosts + 1, false, errHosts}, {2, true, errSharedGPUs}} {
		dir := filepath.Join(t.TempDir(), "data")
		err := Run(t.Context(), Config{DataDir: dir, Controllers: 1, Hosts: test.hosts, Devices: 1, GPUs: test.gpus, Stderr: io.Discard})
		if !errors.Is(err, test.want) {
			t.Errorf("%+v: %v", test, err)
		}
		if _, err := os.Stat(dir); err == nil {
			t.Errorf("%+v has created its directory", test)
		}
	}
}

func TestDevicesOfOtherHostsMakeNoHostReady(t *testing.T) {
	hosts, err := planHosts(2, false)
	if err != nil {
		t.Fatal(err)
	}
	p := plan{Devices: 1, hosts: hosts}
	devices := []wire.DeviceView{
		{Device: wire.Device{Host: "dev", State: "busy"}},
		{Device: wire.Device{Host: "dev", State: "ready"}},
		{Device: wire.Device{Host: "dev2", State: "unknown"}},
		{Device: wire.Device{Host: "dev3", State: "ready"}},
		{Device: wire.Device{Host: "joined", State: "ready"}},
	}
	if got := p.notReady(devices); !slices.Equal(got, []string{"dev2"}) {
		t.Errorf("not ready: %q, want dev2", got)
	}
	if notice := leftOutNotice("dev3"); !strings.HasSuffix(notice, ": rc retire --host dev3") {
		t.Errorf("%q must end with the command that only lists what would be lost", notice)
	}
	if got := p.leftOut(devices); !slices.Equal(got, []string{"dev3"}) {
		t.Errorf("left out: %q, want dev3", got)
	}
}
