package inventory

import (
	"context"
	"maps"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"rcd/internal/room"
)

// CurrentSize is the size of one volume.
type CurrentSize struct {
	User string
	Size room.Space
	// Known is false unless a complete walk began after the request. Size is then zero.
	Known bool
}

// CurrentSizes measures the volumes on a disk that belong to the watched accounts or to the accounts
// in more. It waits only briefly, and never returns a cached size, because a volume can fill a disk
// within seconds. complete is false if an account's volumes could not be listed.
func (inv *Inventory) CurrentSizes(ctx context.Context, more []Account, disk room.Disk) (sizes []CurrentSize, complete bool) {
	ctx, cancel := context.WithTimeout(ctx, respondWithin)
	defer cancel()
	accounts := inv.watchedAccounts()
	for _, account := range more {
		accounts[account.Name] = account
	}
	complete = true
	var mu sync.Mutex // guards the results
	var scans sync.WaitGroup
	for account := range maps.Values(accounts) {
		scans.Go(func() {
			l := inv.list(ctx, account, "")
			found := inv.currentSizesOf(ctx, account.Name, l, disk)
			mu.Lock()
			defer mu.Unlock()
			sizes = append(sizes, found...)
			complete = complete && l.err == nil && len(l.found) < maxListed
		})
	}
	scans.Wait()
	return sizes, complete
}

func (inv *Inventory) currentSizesOf(ctx context.Context, account string, l listing, disk room.Disk) (sizes []CurrentSize) {
	began := time.Now()
	var entries []*measurement
	var walks []<-chan struct{}
	for i, v := range l.volumes {
		if v.Disk != "" && !SharesSpace(disk, l.devices[v.Disk], l.disks[v.Disk].FreeBytes) {
			continue
		}
		// Bypass the cache only for volumes that are quick to walk. A slow walk would not finish in
		// time anyway.
		m, done := inv.measureAgain(account, l.home, l.found[i], sizesWithin)
		sizes = append(sizes, CurrentSize{User: v.Owner})
		entries = append(entries, m)
		walks = append(walks, done)
	}
	awaitWalks(ctx, walks)
	inv.mu.Lock()
	defer inv.mu.Unlock()
	for i, m := range entries {
		if walkBegan := m.at.Add(-m.took); !walkBegan.Before(began) && !m.size.Partial {
			sizes[i].Size, sizes[i].Known = room.Space{Bytes: m.size.DiskBytes, Files: m.size.Files}, true
		}
	}
	return sizes
}

// SharesSpace reports whether a device, which has freeBytes free, draws on the same storage as
// disk. Each btrfs subvolume and ZFS dataset has its own device number, with major number 0. Those
// in the same pool are recognized by reporting nearly the same free space.
func SharesSpace(disk room.Disk, device uint64, freeBytes int64) bool {
	const toleranceShare = 100 // the two measurements are not simultaneous
	if device == disk.Device {
		return true
	}
	difference := max(freeBytes-disk.Free.Bytes, disk.Free.Bytes-freeBytes)
	return unix.Major(device) == 0 && unix.Major(disk.Device) == 0 && difference <= disk.Size.Bytes/toleranceShare
}
