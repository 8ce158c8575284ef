package inventory

import (
	"context"
	"maps"
	"time"

	"rcd/internal/files/volumedir"
	"rcd/wire"
)

const (
	// pauseFactor sets how long a measurement stays valid, as a multiple of its walk's duration.
	// Small volumes are thus measured for each listing, and walks of a large volume take at most 5%
	// of the time.
	pauseFactor = 20
)

// measurement is the cached size of one directory. Inventory.mu guards its fields.
type measurement struct {
	of   volumedir.Found
	size volumedir.Size
	at   time.Time // when the last successful walk ended; zero before the first
	took time.Duration
	done chan struct{} // not nil while a walk is running or waiting for its turn
}

// measure starts a walk, unless one is running or the last is still valid.
// It returns the cache entry and, while a walk is running, a channel that is closed when it ends.
func (inv *Inventory) measure(account string, home Home, f volumedir.Found) (*measurement, <-chan struct{}) {
	state := inv.stateOf(account)
	inv.mu.Lock()
	defer inv.mu.Unlock()
	m := state.sizes[f.Dir]
	if m == nil || m.of.Inode != f.Inode {
		m = &measurement{of: f}
		state.sizes[f.Dir] = m
	}
	if m.done != nil || time.Since(m.at) < pauseFactor*m.took {
		return m, m.done
	}
	m.done = make(chan struct{})
	go func() {
		state.walks <- struct{}{}
		defer func() { <-state.walks }()
		var size volumedir.Size
		began := time.Now()
		err := home.User.Do(func() (err error) {
			size, err = inv.walk(ownerOf(home, f.Stored), inv.ctx, f.Stored)
			return err
		})
		inv.mu.Lock()
		defer inv.mu.Unlock()
		if err == nil {
			m.size, m.at = size, time.Now()
			m.took = m.at.Sub(began)
		}
		close(m.done)
		m.done = nil
	}()
	return m, m.done
}

// addSizes completes the volumes of a listing with the sizes that are known after a short wait.
func (inv *Inventory) addSizes(ctx context.Context, account string, l listing) {
	entries, walks := make([]*measurement, len(l.found)), make([]<-chan struct{}, len(l.found))
	for i, f := range l.found {
		entries[i], walks[i] = inv.measure(account, l.home, f)
	}
	awaitWalks(ctx, walks)
	inv.mu.Lock()
	defer inv.mu.Unlock()
	for i, m := range entries {
		v := &l.volumes[i]
		if !m.at.IsZero() {
			v.Size = &wire.VolumeSize{Files: m.size.Files, Bytes: m.size.Bytes, DiskBytes: m.size.DiskBytes, Partial: m.size.Partial, MeasuredAt: inSeconds(m.at)}
		}
		if m.size.Modified.After(v.LastUsedAt) {
			v.LastUsedAt = m.size.Modified
		}
		v.LastUsedAt = inSeconds(v.LastUsedAt)
	}
}

// awaitWalks waits briefly for the results of Inventory.measure.
func awaitWalks(ctx context.Context, walks []<-chan struct{}) {
	ctx, cancel := context.WithTimeout(ctx, sizesWithin)
	defer cancel()
	for _, done := range walks {
		if done != nil {
			select {
			case <-done:
			case <-ctx.Done():
			}
		}
	}
}

// inSeconds truncates t to whole seconds, and clamps it between 1970 and the present. Files can
// have times that JSON cannot encode.
func inSeconds(t time.Time) time.Time {
	return time.Unix(min(max(t.Unix(), 1), time.Now().Unix()), 0).UTC()
}

// dropSizes forgets the directories that a complete listing no longer contains.
func (inv *Inventory) dropSizes(account, userDir string, found []volumedir.Found) {
	exists := make(map[string]bool, len(found))
	for _, f := range found {
		exists[f.Dir] = true
	}
	state := inv.stateOf(account)
	inv.mu.Lock()
	defer inv.mu.Unlock()
	maps.DeleteFunc(state.sizes, func(dir string, m *measurement) bool {
		listed := userDir == "" || m.of.UserDir() == userDir
		return listed && !exists[dir]
	})
}
