package web

import (
	"net/url"
	"slices"
	"strings"
	"testing"

	"rcd/wire"
)

func labWithStorage() map[string]any {
	ann := wire.StorageUse{User: "<i>ann", VolumeBytes: 345e6, ResultBytes: 8e6, EnvironmentBytes: 2e6, MeasuredAt: now}
	hosts := []wire.HostStorage{
		{Host: "box0", State: wire.StorageReported, Disks: []wire.Disk{{Mount: "/", Space: &wire.DiskSpace{Bytes: 2e12, FreeBytes: 1e12}}}},
		{Host: "box1", State: wire.StorageUnreachable},
		{Host: "box2", State: wire.StorageUnreachable},
		{Host: "box3", State: wire.StorageReported, Disks: []wire.Disk{{Mount: "/nfs", Share: "nas:/home", Partial: true}}},
		{Host: "box4", State: wire.StorageReported, Disks: []wire.Disk{{Mount: "/data", Space: &wire.DiskSpace{Bytes: 400e6, FreeBytes: 40e6, Low: true}, Usage: []wire.StorageUse{ann}}}},
	}
	bodies := lab(len(hosts), 1, 1)
	bodies["/v1/storage"] = func(q url.Values) any {
		other := func(h wire.HostStorage) bool { return q.Has("host") && h.Host != q.Get("host") }
		return wire.Storage{Hosts: slices.DeleteFunc(slices.Clone(hosts), other), Users: []wire.StorageUse{ann}, Partial: true}
	}
	return bodies
}

func TestStorageShowsLowDisksFirstAndUsageByKind(t *testing.T) {
	b := open(t, &fakeAPI{bodies: labWithStorage()}, false)
	for _, path := range []string{"/storage", "/hosts/box4"} {
		b.shows(path, 200, "40.0 MB</b> free of 400.0 MB", `value="90"`, ">low<", "355.0 MB", `"volumes">345.0 MB`, `"results">8.0 MB`, `"environments">2.0 MB`, "!<i>ann")
	}
	_, page := b.get("/storage")
	low, unknown, fine := strings.Index(page, ">box4<"), strings.Index(page, ">box1<"), strings.Index(page, ">box0<")
	if low > unknown || unknown > fine {
		t.Errorf("want the low host first, and then the unknown ones:\n%s", page)
	}
}

func TestUnknownStorageIsNotShownAsEmpty(t *testing.T) {
	bodies := labWithStorage()
	b := open(t, &fakeAPI{bodies: bodies}, false)
	b.shows("/storage", 200, "unknown, because the host is unreachable", "free space unknown", "usage unknown", "may be larger")
	b.shows("/hosts/box0", 200, "No volumes, results")
	for host, why := range map[string]string{"box1": "the host is unreachable", "box2": "unreachable", "box3": "Usage is unknown"} {
		b.shows("/hosts/"+host, 200, why, "!free of", "!No volumes, results")
	}
	delete(bodies, "/v1/storage") // an older controller
	b.shows("/hosts/box0", 200, "Disk space is unknown", "!No volumes, results")
}

func TestAFullDiskIsShownBesideTheStateOfItsHost(t *testing.T) {
	bodies := lab(1, 1, 1)
	b := open(t, &fakeAPI{bodies: bodies}, false)
	for _, path := range []string{"/cluster", "/devices", "/hosts/box0"} {
		space := &wire.DiskSpace{Bytes: 602e6, FreeBytes: 266e3, Low: true, Full: true}
		bodies["/v1/storage"] = wire.Storage{Hosts: []wire.HostStorage{{Host: "box0", State: wire.StorageReported, Disks: []wire.Disk{{Mount: "/", Space: space}}}}}
		b.shows(path, 200, `warn">ready</span> <a class="state bad"`, ">disk full<")
		*space = wire.DiskSpace{Bytes: 602e6, FreeBytes: 500e6}
		b.shows(path, 200, `!warn">ready<`, "!>disk full<", "!>disk low<")
	}
}

func TestStorageShowsUnfetchedResultsWithTheCommandsOfTheVisitor(t *testing.T) {
	usage := []wire.StorageUse{
		{User: "ann", ResultBytes: 60e6, ReclaimableBytes: 60e6, MeasuredAt: now},
		{User: "bob", ResultBytes: 20e6, UnfetchedBytes: 20e6, MeasuredAt: now},
	}
	bodies := lab(1, 1, 1)
	bodies["/v1/storage"] = wire.Storage{Users: usage, Hosts: []wire.HostStorage{{
		Host: "box0", State: wire.StorageReported, PausedUsers: []string{"bob"}, Disks: []wire.Disk{{Mount: "/data", Usage: usage}},
	}}}
	b := open(t, &fakeAPI{bodies: bodies}, false)
	b.reads(map[string][]string{
		"/storage":    {"bob paused 20.0 MB (20.0 MB unfetched) ann 60.0 MB", "box0 /data 20.0 MB", "Measured bob paused"},
		"/hosts/box0": {"Measured bob paused 20.0 MB 0 B 20.0 MB 20.0 MB"},
		"/users/bob":  {"bob 20.0 MB paused"},
		"/users/ann":  {"!Unfetched"},
	})
	const list, fetch, remove = "rc files --unfetched --user bob<", "rc fetch $(rc files --unfetched --user bob -o name)", "--user bob --delete"
	for _, c := range []struct {
		who  wire.Whoami
		want []string
	}{
		{wire.Whoami{Role: "client", Name: "bob"}, []string{list, fetch, remove}},
		{wire.Whoami{Role: "admin", Name: "ann"}, []string{list, "!rc fetch", remove}},
		{wire.Whoami{Role: "client", Name: "ann"}, []string{"Ask bob", "!rc files", "rc volume list"}},
		{wire.Whoami{Role: "viewer", Name: "bob"}, []string{"!rc files", "!rc volume list"}},
	} {
		bodies["/v1/whoami"] = c.who
		b.shows("/storage", 200, c.want...)
	}
}
