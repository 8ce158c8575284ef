package web

import (
	"context"
	"slices"

	"rcd/wire"
)

// usersPerDisk is how many of a disk's users the storage page lists. The host's page lists all.
const usersPerDisk = 3

// storagePage shows the disks that jobs write to, and who uses them.
type storagePage struct {
	Hosts []hostDisks // first those with a low disk, then those whose disks are unknown
	Users storageUsers
	// Unfetched has the users with unfetched results, largest first.
	Unfetched []unfetchedUser

	MayListVolumes bool
}

// hostDisks contains the disks of a host, or why they are unknown.
type hostDisks struct {
	Host    string
	Unknown string
	Trouble string // see wire.HostStorage.Trouble
	Disks   []disk
}

// disk adds what pages show to a disk.
type disk struct {
	wire.Disk
	paused []string // the users that its host pauses
}

// storageUsers is a table of usage by user and kind.
type storageUsers struct {
	Rows    []storageRow
	Partial bool // the sizes are lower bounds
}

// storageRow is the usage of one user.
type storageRow struct {
	wire.StorageUse
	Paused bool
}

func storageRows(usage []wire.StorageUse, paused []string) (rows []storageRow) {
	for _, u := range wire.RankStorageUse(usage) {
		rows = append(rows, storageRow{u, u.UnfetchedBytes > 0 && slices.Contains(paused, u.User)})
	}
	return rows
}

func (v *visit) storage() (any, error) {
	v.title = "Storage"
	s, err := v.Storage(v.ctx, "")
	if err != nil {
		return nil, err
	}
	p := storagePage{Unfetched: v.unfetchedUsers(s.Hosts), MayListVolumes: v.mayRun("rc volume list --all")}
	var paused []string
	for _, h := range s.Hosts {
		p.Hosts = append(p.Hosts, disksOf(h))
		paused = append(paused, h.PausedUsers...)
	}
	p.Users = storageUsers{storageRows(s.Users, paused), s.Partial}
	slices.SortStableFunc(p.Hosts, func(a, b hostDisks) int { return b.urgency() - a.urgency() })
	return p, nil
}

// hostDisks returns the disks to show on a host's page. It returns no error, because the page is
// still useful without them.
func (v *visit) hostDisks(host string) hostDisks {
	s, err := v.Storage(v.ctx, host)
	if err != nil || len(s.Hosts) != 1 {
		return hostDisks{Host: host, Unknown: "the controller did not report it"}
	}
	return disksOf(s.Hosts[0])
}

func disksOf(h wire.HostStorage) hostDisks {
	shown := hostDisks{Host: h.Host, Trouble: h.Trouble()}
	switch {
	case h.State == wire.StorageUnreachable:
		shown.Unknown = "the host is unreachable"
	case h.State != wire.StorageReported, len(h.Disks) == 0:
		shown.Unknown = "the host has not reported its disks yet"
	default:
		for _, d := range h.Disks {
			shown.Disks = append(shown.Disks, disk{d, h.PausedUsers})
		}
	}
	return shown
}

func (h hostDisks) urgency() int {
	switch {
	case h.Trouble != "":
		return 2
	case h.Unknown != "", slices.ContainsFunc(h.Disks, func(d disk) bool { return d.Space == nil }):
		return 1
	}
	return 0
}

// UsedPercent returns how full a disk is. Its space must be known.
func (d disk) UsedPercent() int64 { return percent(d.Space.Bytes-d.Space.FreeBytes, d.Space.Bytes) }

// Largest returns the users who store the most on a disk.
func (d disk) Largest() []storageRow { return d.Users().Rows[:min(len(d.Usage), usersPerDisk)] }

// Users returns all the usage of a disk.
func (d disk) Users() storageUsers { return storageUsers{storageRows(d.Usage, d.paused), d.Partial} }

// hostRow is a host together with any disk trouble, which the host's state does not show.
type hostRow struct {
	wire.Host
	DiskTrouble string // see wire.HostStorage.Trouble
}

func (h hostRow) diskUrgency() int {
	return slices.Index([]string{"", wire.TroubleDiskLow, wire.TroubleDiskFull}, h.DiskTrouble)
}

// diskTroubles returns wire.HostStorage.Trouble by host. It omits hosts whose disks are unknown,
// because pages are useful without them.
func (v *visit) diskTroubles(ctx context.Context) (map[string]string, error) {
	troubles := map[string]string{}
	if s, err := v.Storage(ctx, ""); err == nil {
		for _, h := range s.Hosts {
			troubles[h.Host] = h.Trouble()
		}
	}
	return troubles, nil
}
