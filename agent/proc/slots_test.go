package proc

import (
	"errors"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func TestSlotsTogetherHaveATenthAndAllSharesFitTheHost(t *testing.T) {
	host := Capacity{CPUs: 128, Memory: 1024 * gib, Tasks: 32000}
	all := Share{Devices: 1, HostDevices: 1}.Of(host)
	for _, c := range []struct{ devices, slots uint64 }{{1, 1}, {1, 2}, {8, 2}, {4, 7}, {56, 12}} {
		device := Share{Devices: 1, HostDevices: int(c.devices), Slots: int(c.slots)}
		slot := device
		slot.InSlot = true
		d, s := device.Of(host), slot.Of(host)
		for name, r := range map[string]struct{ device, slot, all, unit uint64 }{
			"CPUs":      {uint64(d.CPUs), uint64(s.CPUs), uint64(all.CPUs), 1},
			"memory":    {d.Memory, s.Memory, all.Memory, mib},
			"processes": {d.Tasks, s.Tasks, all.Tasks, 1},
			"weight":    {device.weight(), slot.weight(), c.devices * weightPerDevice * 10 / 9, 1},
		} {
			slots, devices := r.slot*c.slots, r.device*c.devices
			if slots > r.all/10 || slots+c.slots*r.unit < r.all/10 || slots+devices > r.all || devices+c.devices*r.unit < r.all*9/10 {
				t.Errorf("%+v: of %d %s, the slots have %d and the devices %d", c, r.all, name, slots, devices)
			}
		}
	}
	if got := (Share{Devices: 1, Slots: 4, InSlot: true}).Of(host); got.CPUs != all.CPUs/4 || got.Memory != all.Memory/4 {
		t.Errorf("one of four slots of a host without devices has %+v of %+v", got, all)
	}
}

func TestAGuardOfAnyBuildKnowsNoSmallerShareThanTheJob(t *testing.T) {
	host := Capacity{CPUs: 16, Memory: 64 * gib, Tasks: 4000}
	for _, share := range []Share{{Devices: 2, HostDevices: 8, Slots: 2}, {Devices: 1, HostDevices: 8, Slots: 2, InSlot: true}, {Devices: 1, Slots: 3, InSlot: true}} {
		path := t.TempDir()
		if err := (lease{path: path, share: share}).mark(); errors.Is(err, unix.EOPNOTSUPP) {
			t.Skip("the temporary directory has no extended attributes")
		} else if err != nil {
			t.Fatal(err)
		}
		if l, ok := readLease(path); !ok || l.share != share {
			t.Errorf("%+v was read as %+v", share, l.share)
		}
		if err := unix.Removexattr(path, slotsAttr); err != nil { // as an earlier build sees it
			t.Fatal(err)
		}
		l, ok := readLease(path)
		if got, want := l.share.Of(host).Memory, share.Of(host).Memory; !ok || got < want || got > want*9/8 {
			t.Errorf("%+v has %d bytes, and for an earlier build %d", share, want, got)
		}
	}
}

func TestTheKernelGetsTheLimitAndItsKillsAreToldFromOthers(t *testing.T) {
	if err := LimitMemory(t.TempDir(), gib); err == nil {
		t.Error("a cgroup without the memory controller has accepted a limit")
	}
	cgroup := tree(t, map[string]string{"memory.max": "max", "memory.swap.max": "max", "memory.oom.group": "0"})
	if err := LimitMemory(cgroup, gib); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{"memory.max": "1073741824", "memory.swap.max": "0", "memory.oom.group": "1"} {
		if got := textIn(filepath.Join(cgroup, file)); got != want {
			t.Errorf("%s is %q, want %q", file, got, want)
		}
	}
	for events, want := range map[string]bool{"max 9\noom 1\noom_kill 2\n": true, "max 9\noom 0\noom_kill 1\n": false, "max 9\noom 1\noom_kill 0\n": false} {
		if got := KilledAtLimit(tree(t, map[string]string{"memory.events": events, "memory.events.local": events})); got != want {
			t.Errorf("%q: %v", events, got)
		}
	}
}

func TestMappedFilesDoNotCountForALimit(t *testing.T) {
	for want, rollup := range map[uint64]map[string]uint64{
		37: {"Pss": 930, "Pss_File": 900, "Anonymous": 20, "SwapPss": 7},
		27: {"Pss": 930, "Anonymous": 20, "SwapPss": 7},
	} {
		if got := neededBy(rollup); got != want {
			t.Errorf("%v: %d, want %d", rollup, got, want)
		}
	}
}

func TestThePartsOfAGPUTogetherHaveItsCPUWeight(t *testing.T) {
	path, part := t.TempDir(), Share{Devices: 1, HostDevices: 32, Parts: 4}
	if err := (lease{path: path, share: part}).mark(); errors.Is(err, unix.EOPNOTSUPP) {
		t.Skip("the temporary directory has no extended attributes")
	} else if err != nil {
		t.Fatal(err)
	}
	if l, ok := readLease(path); !ok || l.share.weight() != weightPerDevice/4 {
		t.Errorf("the guard reads %+v with the weight %d, want %d", l.share, l.share.weight(), weightPerDevice/4)
	}
}
