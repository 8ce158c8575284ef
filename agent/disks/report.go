package disks

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"time"

	"rcd/internal/text/textfmt"
	"rcd/wire"
)

// maxText limits a mount point, a share and a user's name in a report, in bytes.
const maxText = 200

// holdsOrder is the order of wire.Disk.Holds.
var holdsOrder = []string{wire.HoldsResults, wire.HoldsEnvironments, wire.HoldsLogs, wire.HoldsVolumes, wire.HoldsContainers}

// Report implements session.Handler.
func (r *Reporter) Report() *wire.StorageReport {
	r.mu.Lock()
	defer r.mu.Unlock()
	now := &wire.StorageReport{Disks: r.disks()}
	hasBegun := r.last != nil || len(now.Disks) > 0
	if hasBegun && !reflect.DeepEqual(now, r.last) {
		r.last = now
	}
	return r.last
}

// disks returns one entry per file system, even if several places or mounts share it. The caller
// holds mu.
func (r *Reporter) disks() (disks []wire.Disk) {
	places := slices.SortedFunc(maps.Values(r.places), func(a, b *place) int {
		return cmp.Or(cmp.Compare(a.rank, b.rank), cmp.Compare(a.mountPoint(), b.mountPoint()), cmp.Compare(a.Dir, b.Dir))
	})
	var keys []string
	groups := map[string][]*place{}
	for _, p := range places {
		key := p.hangs
		if p.disk != nil {
			key = cmp.Or(p.disk.Mount.Device, "unknown") // a chroot may have no mount table
		}
		if key == "" {
			continue
		}
		if groups[key] == nil {
			keys = append(keys, key)
		}
		groups[key] = append(groups[key], p)
	}
	for _, key := range keys {
		disks = append(disks, r.diskOf(groups[key]))
	}
	if len(disks) > wire.MaxHostDisks {
		slices.SortStableFunc(disks[1:], func(a, b wire.Disk) int { return cmp.Compare(freeShare(a), freeShare(b)) })
		disks = disks[:wire.MaxHostDisks]
		disks[0].Partial = true // totals would otherwise look complete
	}
	return disks
}

func (p *place) mountPoint() string {
	if p.disk == nil {
		return p.hangs
	}
	return cmp.Or(p.disk.Mount.Point, "/")
}

// freeShare returns the fraction of a disk that is free. It returns 0 for a disk that is low on
// space or unmeasured, so that such disks sort first.
func freeShare(d wire.Disk) float64 {
	if d.Space == nil || d.Space.Low {
		return 0
	}
	return float64(d.Space.FreeBytes) / float64(d.Space.Bytes)
}

// diskOf describes the file system that some places share.
func (r *Reporter) diskOf(places []*place) wire.Disk {
	first := places[0]
	d := wire.Disk{Mount: textfmt.Marked(first.mountPoint(), maxText), Partial: first.hangs != ""}
	if first.disk != nil {
		d.Share, d.ID = textfmt.Marked(first.disk.Mount.Share, maxText), first.disk.ID
	}
	if first.hangs == "" && first.disk.HasSize() {
		size, free := first.disk.Size.Bytes, max(first.disk.Free.Bytes, 0)
		d.Space = &wire.DiskSpace{Bytes: size, FreeBytes: free, Low: r.isLow(first)}
		d.Space.Full = d.Space.Low && first.disk.IsFull()
		d.Space.LowInodes = d.Space.Low && free >= first.disk.Comfortable().Bytes
	}
	users, devices := map[string]wire.StorageUse{}, map[uint64]bool{}
	add := func(u wire.StorageUse) {
		if u.Bytes() > 0 {
			u.User, u.MeasuredAt = textfmt.Marked(u.User, maxText), u.MeasuredAt.Truncate(time.Second)
			users[u.User] = users[u.User].Plus(u)
		}
	}
	for _, p := range places {
		d.Holds = append(d.Holds, p.Holds...)
		if p.disk != nil {
			devices[p.disk.Device] = true
		}
		if p.rank < r.fixed {
			for _, u := range r.usage.jobs[p.Dir] {
				add(u)
			}
		}
	}
	// A new volume can appear in the survey before its disk has been added as a place.
	holdsVolumes := false
	for _, v := range r.usage.volumes {
		if devices[v.Device] {
			add(v.StorageUse)
			holdsVolumes = true
			d.Partial = d.Partial || v.Partial
		}
	}
	if holdsVolumes {
		d.Holds = append(d.Holds, wire.HoldsVolumes)
	}
	d.Holds = slices.DeleteFunc(slices.Clone(holdsOrder), func(kind string) bool { return !slices.Contains(d.Holds, kind) })
	volumesMissing := !r.usage.complete && slices.Contains(d.Holds, wire.HoldsVolumes)
	outdated := d.IsLow() && !first.surveyedLow
	d.Partial = d.Partial || r.usage.jobs == nil || volumesMissing || outdated
	d.Usage = largest(users)
	return d
}

// largest returns the wire.MaxDiskUsers users who use the most space, followed by one entry that
// sums up any others.
func largest(users map[string]wire.StorageUse) []wire.StorageUse {
	all := slices.SortedFunc(maps.Values(users), wire.CompareStorageUse)
	if len(all) <= wire.MaxDiskUsers {
		return all
	}
	var rest wire.StorageUse
	for _, u := range all[wire.MaxDiskUsers:] {
		rest = rest.Plus(u)
	}
	rest.User = ""
	return append(all[:wire.MaxDiskUsers], rest)
}
