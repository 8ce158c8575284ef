package inventory

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/internal/disk/room"
	"rcd/internal/files/volumedir"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

const (
	// respondWithin limits each request. The leader waits 3 s for the response.
	respondWithin = 2 * time.Second
	// sizesWithin is how long a listing waits for new measurements.
	sizesWithin = 500 * time.Millisecond
	// maxCalls limits the concurrent listings of one account, and separately its walks.
	maxCalls = 4
	// maxListed is the most volumes listed for one account. Reaching it means that there may be more.
	maxListed = wire.MaxHostVolumes + 1
)

// Home is the home directory of an account.
type Home struct {
	Dir  string
	User *proc.User // nil for the agent's own user
}

// Account is a Unix account in which jobs run.
type Account struct {
	Name string
	// Find returns nil if the host has no such account. It can hang.
	Find func() (*Home, error)
	// FindInBackground, if set, replaces Find in Usage. It fails rather than mount a file system.
	FindInBackground func() (*Home, error)
	// UserOf returns the rc user who is responsible for the account's directory rc-volumes/NAME.
	// NAME alone is unreliable, because a job can create a directory with any name. UserOf is nil
	// if users share the account, in which case NAME is the only evidence.
	UserOf func(name string) string
}

func (a Account) userOf(s volumedir.Stored) string {
	if a.UserOf == nil {
		return s.User()
	}
	return a.UserOf(s.User())
}

// Inventory caches the sizes of volumes, and tracks deletions. Its methods can be called
// concurrently. Its goroutines end with the context, but nothing waits for them, because a file
// access that hangs cannot be interrupted.
type Inventory struct {
	ctx context.Context
	log *slog.Logger
	// Tests replace these file accesses.
	statDisk func(dir string) (room.Disk, error)
	walk     func(volumedir.Owner, context.Context, volumedir.Stored) (volumedir.Size, error)
	remove   func(volumedir.Owner, context.Context, volumedir.Stored) error

	mu       sync.Mutex // guards accounts and the fields of their states
	accounts map[string]*accountState
}

type accountState struct {
	calls, walks chan struct{}           // semaphores
	sizes        map[string]*measurement // by directory
	deletions    map[string]*deletion    // by directory
	// watched is set once the account may have volumes, so that Usage lists it.
	watched *Account
	// used is when a job on this host last used a volume, by volumedir.Stored.UserDir.
	used map[string]time.Time
}

// New returns an inventory that works until ctx ends.
func New(ctx context.Context, log *slog.Logger) *Inventory {
	return &Inventory{
		ctx: ctx, log: log, accounts: map[string]*accountState{},
		statDisk: room.Stat, walk: volumedir.Owner.Measure, remove: volumedir.Owner.Remove,
	}
}

func (inv *Inventory) stateOf(account string) *accountState {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	if inv.accounts[account] == nil {
		inv.accounts[account] = &accountState{
			calls: make(chan struct{}, maxCalls), walks: make(chan struct{}, maxCalls),
			sizes: map[string]*measurement{}, deletions: map[string]*deletion{}, used: map[string]time.Time{},
		}
	}
	return inv.accounts[account]
}

// call runs f with the account's permissions, unless the host has no such account. If ctx ends
// first, it returns proc.ErrNoResponse and leaves f running.
func call[T any](ctx context.Context, inv *Inventory, account Account, f func(Home) (T, error)) (none T, _ error) {
	slots := inv.stateOf(account.Name).calls
	select {
	case slots <- struct{}{}:
	case <-ctx.Done():
		return none, proc.ErrNoResponse
	}
	var result T
	done := make(chan error, 1)
	go func() {
		defer func() { <-slots }()
		home, err := account.Find()
		if home != nil {
			err = home.User.Do(func() (err error) {
				result, err = f(*home)
				return err
			})
		}
		done <- err
	}()
	select {
	case err := <-done:
		return result, err
	case <-ctx.Done():
		return none, proc.ErrNoResponse
	}
}

// listing is the contents of one account.
type listing struct {
	home    Home
	found   []volumedir.Found
	volumes []wire.StoredVolume // in the order of found, without sizes
	disks   map[string]wire.VolumeDisk
	devices map[string]uint64 // by the keys of disks
	err     error
}

func (inv *Inventory) list(ctx context.Context, account Account, userDir string) listing {
	l, err := call(ctx, inv, account, func(home Home) (l listing, err error) {
		l.home, l.disks, l.devices = home, map[string]wire.VolumeDisk{}, map[string]uint64{}
		l.found, err = volumedir.Owner{Home: home.Dir}.List(userDir, maxListed)
		for _, f := range l.found {
			v := wire.StoredVolume{
				Dir: f.Dir, VolumeDir: f.Volume, State: stateWord(home, f.Stored), Owner: account.userOf(f.Stored), Project: f.Project(),
				Account: account.Name, LastUsedAt: f.Used, Inode: strconv.FormatUint(f.Inode, 10),
			}
			v.Chosen, _ = ownerOf(home, f.Stored).IsChosen(f.Stored) // Delete reports the error
			if disk, err := inv.statDisk(volumedir.Resolve(home.Dir, f.Dir)); err == nil {
				v.Disk = fmt.Sprintf("%d:%d", unix.Major(disk.Device), unix.Minor(disk.Device))
				if disk.HasSize() {
					l.disks[v.Disk] = wire.VolumeDisk{ID: v.Disk, Bytes: disk.Size.Bytes, FreeBytes: disk.Free.Bytes, Low: isLow(disk)}
				}
				l.devices[v.Disk] = disk.Device
			}
			l.volumes = append(l.volumes, v)
		}
		return l, err
	})
	l.err = err
	if len(l.found) > 0 {
		inv.Watch(account)
	}
	if err == nil {
		inv.dropSizes(account.Name, userDir, l.found)
	}
	return l
}

var stateWords = map[volumedir.Kind]string{
	volumedir.Live: wire.VolumeLive, volumedir.Retired: wire.VolumeRetired,
	volumedir.Incomplete: wire.VolumeIncomplete, volumedir.Deleting: wire.VolumeDeleting,
}

func stateWord(home Home, s volumedir.Stored) string {
	if s.Kind == volumedir.Retired {
		// If the marker is damaged, assume that the move is unfinished.
		marker, err := volumedir.ReadMarker(volumedir.Resolve(home.Dir, s.Volume))
		if isSource := marker != nil && marker.Pending && marker.Retired == path.Base(s.Dir); isSource || err != nil {
			return wire.VolumeMoving
		}
	}
	return stateWords[s.Kind]
}

func ownerOf(home Home, s volumedir.Stored) volumedir.Owner {
	return volumedir.Owner{Home: home.Dir, User: s.User()}
}

// isLow reports whether a disk is low on space or inodes. Unlike room.Disk.IsLow, it also requires
// the free inodes of room.Disk.Headroom, because volumes can hold millions of files.
func isLow(disk room.Disk) bool {
	return disk.IsLow() || !disk.Free.Covers(disk.Headroom())
}

// List returns the volumes in rc-volumes/userDir of the accounts, or those of all users if userDir
// is "". It reads the names afresh. Sizes can be cached or missing.
func (inv *Inventory) List(ctx context.Context, accounts []Account, userDir string) wire.HostVolumes {
	ctx, cancel := context.WithTimeout(ctx, respondWithin)
	defer cancel()
	listings := make([]listing, len(accounts))
	var scans sync.WaitGroup
	for i, account := range accounts {
		scans.Go(func() {
			listings[i] = inv.list(ctx, account, userDir)
			inv.addSizes(ctx, account.Name, listings[i])
		})
	}
	scans.Wait()
	out, disks := wire.HostVolumes{State: wire.InventoryComplete}, map[string]wire.VolumeDisk{}
	for i, l := range listings {
		out.Volumes = append(out.Volumes, l.volumes...)
		maps.Copy(disks, l.disks)
		if l.err != nil && out.Message == "" {
			out.State, out.Message = wire.InventoryPartial, describe(accounts[i], l.err)
		}
	}
	slices.SortStableFunc(out.Volumes, func(a, b wire.StoredVolume) int { return cmp.Compare(a.Dir, b.Dir) })
	if len(out.Volumes) > wire.MaxHostVolumes {
		out.Volumes = out.Volumes[:wire.MaxHostVolumes]
		out.State, out.Message = wire.InventoryPartial, fmt.Sprintf("only the first %d volumes are listed; delete some to see the others", wire.MaxHostVolumes)
	}
	for _, id := range slices.Sorted(maps.Keys(disks)) {
		out.Disks = append(out.Disks, disks[id])
	}
	return out
}

// describe returns an error as valid UTF-8 that fits into a frame.
func describe(account Account, err error) string {
	const maxMessage = 2000 // bytes
	if errors.Is(err, proc.ErrNoResponse) {
		return fmt.Sprintf("the home directory of account %q does not respond; check its file system, and try again", account.Name)
	}
	return textfmt.Marked(err.Error(), maxMessage)
}

// MarkUsed records that a job uses a volume now. It returns when that is done or takes too long.
func (inv *Inventory) MarkUsed(account Account, s volumedir.Stored) {
	ctx, cancel := context.WithTimeout(inv.ctx, respondWithin)
	defer cancel()
	_, err := call(ctx, inv, account, func(home Home) (any, error) { return nil, ownerOf(home, s).MarkUsed(s) })
	if err != nil {
		inv.log.Debug("failed to record the use of a volume", "dir", s.Dir, "err", err)
	}
	inv.Watch(account)
	state := inv.stateOf(account.Name)
	inv.mu.Lock()
	defer inv.mu.Unlock()
	state.used[s.UserDir()] = time.Now()
}

// Watch makes Usage include an account, in which a job may create volumes.
func (inv *Inventory) Watch(account Account) {
	state := inv.stateOf(account.Name)
	inv.mu.Lock()
	defer inv.mu.Unlock()
	state.watched = &account
}
