package disks

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"time"

	"rcd/agent/proc"
	"rcd/internal/clock"
	"rcd/internal/disk/durable"
	"rcd/wire"
)

// A watched directory is a writable volume with a custom --dir, which the volume inventory does not
// list. Its disk is reported.

// Up to maxWatched directories are watched, each for watchFor after its last job started.
const (
	maxWatched = 32
	watchFor   = 7 * 24 * time.Hour
)

// savedWatch is the stored form of a watched directory; see RestoreWatched.
type savedWatch struct {
	Dir     string     `json:"dir"`
	User    *proc.User `json:"user,omitempty"`
	Expires time.Time  `json:"expires"`
}

// Watch adds the disk of a directory that the volume inventory does not cover. It does not block.
func (r *Reporter) Watch(p Place) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.watch(p, time.Now().Add(watchFor))
	r.unsaved = true
}

// watch adds or renews a watched directory. The caller holds mu.
func (r *Reporter) watch(p Place, expires time.Time) {
	watched := r.setPlace("watched "+p.Dir, p)
	watched.expires = expires
	if watched.disk == nil {
		watched.next = time.Time{} // the directory may exist by now
	}
}

// expireWatched applies watchFor and maxWatched. The caller holds mu.
func (r *Reporter) expireWatched(now time.Time) {
	keys := slices.DeleteFunc(slices.Collect(maps.Keys(r.places)), func(key string) bool { return r.places[key].expires.IsZero() })
	slices.SortFunc(keys, func(a, b string) int { return r.places[b].expires.Compare(r.places[a].expires) })
	for i, key := range keys {
		if i >= maxWatched || now.After(r.places[key].expires) {
			delete(r.places, key)
			r.unsaved = true
		}
	}
}

// RestoreWatched reads the watched directories of the previous agent from file, and makes Run keep
// that file up to date, even after an error. Call it before Run.
func (r *Reporter) RestoreWatched(file string) error {
	r.file = file
	data, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var saved []savedWatch
	if err == nil {
		err = json.Unmarshal(data, &saved)
	}
	if err != nil {
		return fmt.Errorf("read %s: %w", file, err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, s := range saved {
		r.watch(Place{User: s.User, Dir: s.Dir, Holds: []string{wire.HoldsVolumes}}, s.Expires)
	}
	return nil
}

// keepSaved writes the watched directories to the file after each change, until ctx ends. It retries
// a failed write, because the disk may be full.
func (r *Reporter) keepSaved(ctx context.Context) {
	for running := r.file != ""; running; {
		running = clock.Sleep(ctx, tick) == nil
		saved, changed := r.takeUnsaved()
		if !changed {
			continue
		}
		data, err := json.Marshal(saved)
		if err == nil {
			err = durable.WriteFile(r.file, data, 0o600)
		}
		if err != nil {
			r.mu.Lock()
			r.unsaved = true
			r.mu.Unlock()
		}
	}
}

// takeUnsaved returns the watched directories if they have changed, and marks them as saved.
func (r *Reporter) takeUnsaved() (saved []savedWatch, changed bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.unsaved {
		return nil, false
	}
	r.unsaved = false
	for _, p := range r.places {
		if !p.expires.IsZero() {
			saved = append(saved, savedWatch{p.Dir, p.User, p.expires})
		}
	}
	return saved, true
}
