package disks

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"rcd/agent/fileserver"
	"rcd/agent/inventory"
	"rcd/agent/mounttable"
	"rcd/internal/disk/room"
	"rcd/wire"
)

// The device numbers of the mock's disks.
const dataDisk, homeDisk = 1, 2

// host has job directories in /data, and volumes on the share /home. Each disk has 1,000 bytes.
type host struct {
	*Reporter

	mu         sync.Mutex // guards the fields below
	free       map[uint64]int64
	copes      bool
	hangs      bool
	readOnly   bool
	idle       bool // /home is automounted, and no job uses it
	surveyTime time.Duration
	jobs       []wire.StorageUse
	volumes    []inventory.Use
}

func withHost(t *testing.T, f func(t *testing.T, h *host)) {
	synctest.Test(t, func(t *testing.T) {
		h := &host{free: map[uint64]int64{dataDisk: 900, homeDisk: 900}}
		h.Reporter = New(h, []Place{{Dir: "/data/files", Holds: []string{wire.HoldsResults}}, {Dir: "/data", Holds: []string{wire.HoldsLogs}}})
		go h.Run(t.Context())
		f(t, h)
	})
}

// after changes the host, and returns its disks some time later.
func (h *host) after(wait time.Duration, change func()) []wire.Disk {
	h.mu.Lock()
	change()
	h.mu.Unlock()
	time.Sleep(wait)
	synctest.Wait()
	return h.Report().Disks
}

func (h *host) Measure(_ context.Context, r fileserver.Request) (fileserver.Finding, *fileserver.Disk) {
	h.mu.Lock()
	defer h.mu.Unlock()
	mount, device := mounttable.Mount{Device: "8:1", Point: "/data"}, uint64(dataDisk)
	if strings.HasPrefix(r.Path, "/home") {
		if h.idle && r.Background {
			return fileserver.Finding{State: fileserver.LeftAlone}, nil
		}
		if h.hangs {
			return fileserver.Finding{State: fileserver.Unresponsive, Point: "/home"}, nil
		}
		mount, device = mounttable.Mount{Device: "0:40", Point: "/home", Share: "nas:/home", ReadOnly: h.readOnly}, homeDisk
	}
	disk := room.Disk{Device: device, Size: room.Space{Bytes: 1000}, Free: room.Space{Bytes: h.free[device]}}
	return fileserver.Finding{Exists: true}, &fileserver.Disk{Mount: mount, Disk: disk}
}

func (h *host) Copes(device uint64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.copes && device == dataDisk
}

func (h *host) JobUsage(ctx context.Context, _ bool) map[string][]wire.StorageUse {
	h.mu.Lock()
	jobs, takes := h.jobs, h.surveyTime
	h.mu.Unlock()
	select {
	case <-time.After(takes):
	case <-ctx.Done():
	}
	return map[string][]wire.StorageUse{"/data/files": jobs}
}

func (h *host) VolumeUsage(context.Context, bool, func(uint64) bool) ([]inventory.Use, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.hangs {
		return nil, false
	}
	return h.volumes, true
}

func (h *host) ContainerDir(context.Context) string { return "/data/docker" }

func volume(user string, bytes int64) inventory.Use {
	return inventory.Use{StorageUse: wire.StorageUse{User: user, VolumeBytes: bytes}, Dir: "/home/" + user + "/secret", Device: homeDisk}
}

func TestADiskWithOnlyVolumesWarnsAndIsUnknownWhileItHangs(t *testing.T) {
	withHost(t, func(t *testing.T, h *host) {
		disks := h.after(2*usageEvery, func() {
			h.free[homeDisk], h.volumes = 150, []inventory.Use{volume("bob", 50), volume("ann", 400), volume("ann", 400)}
		})
		if len(disks) != 2 || fmt.Sprint(disks[0].Holds) != "[results logs containers]" || disks[0].IsLow() {
			t.Fatalf("got %+v, want the data disk once and then the share", disks)
		}
		if d := disks[1]; !d.IsLow() || d.Partial || d.Share != "nas:/home" || d.Usage[0].User != "ann" || d.Usage[0].VolumeBytes != 800 {
			t.Errorf("got %+v, want a low share with 800 bytes for ann", d)
		}
		if text := fmt.Sprint(disks); strings.Contains(text, "secret") {
			t.Errorf("the report contains a user's path: %s", text)
		}
		last := h.Report()
		h.after(2*usageEvery, func() {})
		if h.Report() != last {
			t.Error("the report was replaced, although nothing has changed")
		}
		disks = h.after(2*usageEvery, func() { h.hangs, h.free[dataDisk] = true, 700 })
		if disks[0].Space.FreeBytes != 700 || disks[1].Space != nil || !disks[1].Partial {
			t.Errorf("got %+v, want a current data disk and an unknown share", disks)
		}
	})
}

func TestTheDataDiskIsLowOnlyOnceEvictionNoLongerHelps(t *testing.T) {
	withHost(t, func(t *testing.T, h *host) {
		if d := h.after(2*usageEvery, func() { h.free[dataDisk], h.copes = 150, true })[0]; d.IsLow() {
			t.Errorf("with replaceable data, got %+v", d.Space)
		}
		d := h.after(2*tick, func() {
			h.copes, h.surveyTime, h.jobs = false, 10*time.Second, []wire.StorageUse{{User: "ann", ResultBytes: 800}}
		})[0]
		if !d.IsLow() || !d.Partial {
			t.Errorf("during the survey, got %+v, want a low disk with partial usage", d)
		}
		if d = h.after(10*time.Second, func() {})[0]; d.Partial || len(d.Usage) != 1 {
			t.Errorf("after the survey, got %+v", d)
		}
	})
}

func TestADiskHoldsVolumesAsSoonAsTheirUsageIsReported(t *testing.T) {
	withHost(t, func(t *testing.T, h *host) {
		h.after(tick/2, func() {})
		h.Refresh()
		d := h.after(tick, func() {
			h.volumes = []inventory.Use{{StorageUse: wire.StorageUse{User: "ann", VolumeBytes: 80}, Dir: "/data/ann", Device: dataDisk}}
		})[0]
		if len(d.Usage) == 0 || !slices.Contains(d.Holds, wire.HoldsVolumes) {
			t.Errorf("got %+v, want ann's usage on a disk that holds volumes", d)
		}
	})
}

func TestAReportSumsUpTheSmallUsers(t *testing.T) {
	withHost(t, func(t *testing.T, h *host) {
		usage := h.after(2*usageEvery, func() {
			for i := range 500 {
				h.jobs = append(h.jobs, wire.StorageUse{User: fmt.Sprint("user", i), ResultBytes: 1})
			}
		})[0].Usage
		if rest := usage[len(usage)-1]; len(usage) != wire.MaxDiskUsers+1 || rest.User != "" || rest.ResultBytes != 500-wire.MaxDiskUsers {
			t.Errorf("got %+v", usage)
		}
	})
}

func TestAShareWithoutFreeSpaceIsFullUnlessItIsReadOnly(t *testing.T) {
	withHost(t, func(t *testing.T, h *host) {
		h.Watch(Place{Dir: "/home/datasets", Holds: []string{wire.HoldsVolumes}})
		if d := h.after(2*usageEvery, func() { h.free[homeDisk] = 150 })[1]; !d.IsLow() || d.IsFull() {
			t.Errorf("got %+v, want a low share", d.Space)
		}
		if d := h.after(2*usageEvery, func() { h.free[homeDisk] = 0 })[1]; !d.IsFull() {
			t.Errorf("got %+v, want a full share", d.Space)
		}
		if disks := h.after(2*usageEvery, func() { h.readOnly = true }); len(disks) != 1 {
			t.Errorf("got %+v, want only the data disk", disks)
		}
	})
}

func TestAnIdleHostReportsALowAutomountUntilItHasSpace(t *testing.T) {
	withHost(t, func(t *testing.T, h *host) {
		h.Watch(Place{Dir: "/home/datasets", Holds: []string{wire.HoldsVolumes}})
		h.after(2*usageEvery, func() { h.free[homeDisk] = 150 })
		if disks := h.after(time.Hour, func() { h.idle = true }); len(disks) != 2 || !disks[1].IsLow() {
			t.Errorf("got %+v, want the low share", disks)
		}
		if disks := h.after(2*usageEvery, func() { h.free[homeDisk] = 900 }); len(disks) != 1 {
			t.Errorf("got %+v, want only the data disk", disks)
		}
	})
}
