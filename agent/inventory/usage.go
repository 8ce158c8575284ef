package inventory

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"rcd/agent/proc"
	"rcd/internal/files/volumedir"
	"rcd/wire"
)

const (
	// A volume that no job on this host has used since its last walk is walked again after restPause, or
	// after restFactor times as long as that walk took if that is longer.
	restPause  = 10 * time.Minute
	restFactor = 200
	// listWithin limits the listing of one account by Usage.
	listWithin = 30 * time.Second
)

// Use is the space that one volume takes.
type Use struct {
	// Only the User field of StorageUse is set until the volume has been measured.
	wire.StorageUse
	// Partial means that the size is unknown, a lower bound, or outdated on a disk that is low on space.
	Partial bool
	// Dir is the absolute directory, which Account can access. Device is the number of its disk.
	Dir     string
	Account *proc.User
	Device  uint64
}

// Usage lists the volumes of the watched accounts and the accounts in more, with cached sizes. It
// starts the walks that are due, and waits for them only briefly. complete is false if a watched
// account could not be listed. isLocal reports whether a disk is known to belong to this host
// alone.
func (inv *Inventory) Usage(ctx context.Context, more []Account, isLocal func(device uint64) bool) (uses []Use, complete bool) {
	ctx, cancel := context.WithTimeout(ctx, listWithin)
	defer cancel()
	watched := inv.watchedAccounts()
	accounts := maps.Clone(watched)
	for _, account := range more {
		accounts[account.Name] = account
	}
	names := slices.Sorted(maps.Keys(accounts))
	found, failed := make([][]Use, len(names)), make([]bool, len(names))
	var scans sync.WaitGroup
	for i, name := range names {
		scans.Go(func() {
			account := accounts[name]
			if account.FindInBackground != nil {
				account.Find = account.FindInBackground
			}
			l := inv.list(ctx, account, "")
			_, isWatched := watched[name]
			found[i], failed[i] = inv.usesOf(ctx, name, l, isLocal), isWatched && l.err != nil
		})
	}
	scans.Wait()
	return slices.Concat(found...), !slices.Contains(failed, true)
}

func (inv *Inventory) watchedAccounts() map[string]Account {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	accounts := map[string]Account{}
	for name, state := range inv.accounts {
		if state.watched != nil {
			accounts[name] = *state.watched
		}
	}
	return accounts
}

func (inv *Inventory) usesOf(ctx context.Context, account string, l listing, isLocal func(device uint64) bool) (uses []Use) {
	state := inv.stateOf(account)
	var walks []<-chan struct{}
	for i, v := range l.volumes {
		if v.Disk != "" && inv.isDue(state, l.found[i], l.disks[v.Disk].Low, isLocal(l.devices[v.Disk])) {
			_, done := inv.measure(account, l.home, l.found[i])
			walks = append(walks, done)
		}
	}
	awaitWalks(ctx, walks)
	inv.mu.Lock()
	defer inv.mu.Unlock()
	for i, v := range l.volumes {
		if v.Disk == "" {
			continue // it was deleted during the listing
		}
		u := Use{Partial: true, Dir: volumedir.Resolve(l.home.Dir, v.Dir), Account: l.home.User, Device: l.devices[v.Disk]}
		u.User = v.Owner
		if m := state.sizes[v.Dir]; m != nil && m.of.Inode == l.found[i].Inode && !m.at.IsZero() {
			outdated := m.done != nil && l.disks[v.Disk].Low
			u.VolumeBytes, u.MeasuredAt, u.Partial = m.size.DiskBytes, m.at, m.size.Partial || outdated
		}
		uses = append(uses, u)
	}
	return uses
}

// isDue reports whether Usage should measure a volume again. A thousand hosts can mount the same
// share, so unless the share is low on space, a host measures a user's volumes there only after one
// of its own jobs has used any of that user's volumes.
func (inv *Inventory) isDue(state *accountState, f volumedir.Found, low, local bool) bool {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	var last measurement
	if m := state.sizes[f.Dir]; m != nil && m.of.Inode == f.Inode {
		last = *m
	}
	age := time.Since(last.at)
	switch {
	case state.used[f.UserDir()].After(last.at), low && local:
		return true
	case low:
		return age >= restPause
	case local:
		return age >= max(restPause, restFactor*last.took)
	}
	return false
}
