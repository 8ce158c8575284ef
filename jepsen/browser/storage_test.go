package browser

import (
	"context"
	"time"

	"rcd/wire"
)

// Storage implements api.Backend. The first host is low on disk space, the second has a
// network share that does not respond, and the last one has sent no report.
func (l *lab) Storage(context.Context, []string) map[string]*wire.StorageReport {
	const gigabyte = int64(1e9)
	reports := map[string]*wire.StorageReport{}
	for i, host := range l.hosts[:len(l.hosts)-1] {
		scale := int64(i%3 + 1)
		data := wire.Disk{Mount: "/data", Holds: []string{wire.HoldsResults, wire.HoldsEnvironments, wire.HoldsVolumes}, Space: &wire.DiskSpace{Bytes: 3840 * gigabyte, FreeBytes: 3640 * gigabyte}}
		for k, user := range []string{"nlp-research", "vision", "ann", "speech", ""} {
			share := gigabyte / scale >> k
			use := wire.StorageUse{User: user, VolumeBytes: 1490 * share, ResultBytes: 250 * share, UnfetchedBytes: 180 * share, EnvironmentBytes: 42 * share, MeasuredAt: time.Now().Add(-4 * time.Minute)}
			data.Usage = append(data.Usage, use)
			data.Space.FreeBytes -= use.Bytes()
		}
		data.Space.Low = data.Space.FreeBytes < data.Space.Bytes/10
		reports[host] = &wire.StorageReport{Disks: []wire.Disk{data}}
		switch i {
		case 0:
			reports[host].Disks = append(reports[host].Disks, wire.Disk{Mount: "/", Holds: []string{wire.HoldsContainers}, Space: &wire.DiskSpace{Bytes: 480 * gigabyte, FreeBytes: 310 * gigabyte}})
		case 1:
			reports[host].Disks = append(reports[host].Disks, wire.Disk{Mount: "/home", Share: "nas:/export/home", Holds: []string{wire.HoldsVolumes}, Partial: true})
		}
	}
	return reports
}
