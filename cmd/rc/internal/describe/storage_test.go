package describe

import (
	"strings"
	"testing"
	"time"

	"rcd/cmd/rc/internal/table"
	"rcd/wire"
)

func TestDisksFitEightyColumnsAndUnknownIsNotZero(t *testing.T) {
	now := time.Now()
	storage := &wire.Storage{Hosts: []wire.HostStorage{{Host: "old", State: wire.StorageOldAgent}, {Host: "box", State: wire.StorageReported, Disks: []wire.Disk{
		{Mount: "/data", Space: &wire.DiskSpace{Bytes: 4e12, FreeBytes: 2e11, Low: true}, Partial: true, Usage: []wire.StorageUse{{User: "ann", VolumeBytes: 3e12, MeasuredAt: now}}},
		{Mount: "/home", Share: "nas:/home", Partial: true},
	}}}}
	var hosts []wire.Host
	for _, name := range []string{"box", "old"} {
		hosts = append(hosts, wire.Host{Name: name, State: wire.HostReady, LastContactAt: now, Version: "0.9.0", Shares: allShares, Accounts: []string{"per-user"}})
	}
	var out strings.Builder
	page, all := &table.Page{Writer: &out, Cols: 80}, WithStorage(hosts, storage)
	if err := PrintHosts(page, "table", now, all); err != nil {
		t.Fatal(err)
	}
	for _, h := range all {
		if err := PrintDisks(page, h.Storage, now, false); err != nil {
			t.Fatal(err)
		}
	}
	for line := range strings.Lines(out.String()) {
		if len(line) > page.Cols+1 || strings.Contains(line, " 0 B") {
			t.Errorf("too long, or with a size of zero: %q", line)
		}
	}
	for _, want := range []string{"DISK FREE", "200.0 GB", "/data nearly full", "3.0 TB", "too old", "does not respond"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the output lacks %q", want)
		}
	}
}
