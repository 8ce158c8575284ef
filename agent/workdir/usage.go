package workdir

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"time"

	"rcd/wire"
)

// usagePause limits how often Usage measures a directory that may still be changing. After a
// measurement that took the time d, Usage reuses the result for usagePause*d. If disk space is low,
// it uses the smaller factor largestPause instead.
const usagePause = 200

// cachedSize is the last measurement of a directory's size.
type cachedSize struct {
	bytes int64
	at    time.Time
	took  time.Duration
	// final means that no job uses the directory. Its size then stays valid until one of the two
	// timestamps below changes.
	final              bool
	modified, stripped time.Time
}

// Usage returns the disk usage of each job directory and each environment store, grouped by parent
// directory (see Roots). An entry's User is empty if no submitter is recorded for it. If urgent is
// set, cached sizes expire sooner. Usage can take minutes, and must not be called concurrently.
func (d *Dirs) Usage(ctx context.Context, urgent bool) map[string][]wire.StorageUse {
	pause := time.Duration(usagePause)
	if urgent {
		pause = largestPause
	}
	all, sizes := map[string][]wire.StorageUse{}, map[string]cachedSize{}
	measure := func(path string, now cachedSize) cachedSize {
		last, known := d.sizes[path]
		sameState := known && last.final == now.final && last.stripped.Equal(now.stripped)
		switch began := time.Now(); {
		case sameState && now.final && last.modified.Equal(now.modified):
			now.bytes, now.at = last.bytes, began
		case sameState && !now.final && began.Sub(last.at) < pause*last.took:
			now = last
		default:
			now.bytes = sizeBelow(ctx, path).Bytes
			now.at, now.took = time.Now(), time.Since(began)
		}
		sizes[path] = now
		return now
	}
	unfetched := map[string]Unfetched{} // by path
	for _, u := range d.Unfetched(ctx) {
		unfetched[u.Path] = u
	}
	for _, root := range d.Roots() {
		users := map[string]string{} // maps each environment store's name to its user
		for _, e := range d.list(root) {
			o := readOrigin(e.path)
			size := measure(e.path, cachedSize{final: !d.InUse(e.job), modified: e.modified, stripped: o.Stripped})
			use := wire.StorageUse{User: o.Submitter, ResultBytes: size.bytes, MeasuredAt: size.at}
			if u, found := unfetched[e.path]; found {
				use.User, use.UnfetchedBytes = u.Submitter, min(u.Size.Bytes, size.bytes)
			}
			if !d.Runs(e.job) && !d.needed(e) {
				use.ReclaimableBytes = size.bytes - use.UnfetchedBytes
			}
			all[root] = append(all[root], use)
			if o.Submitter != "" {
				users[o.Store] = o.Submitter
			}
		}
		files, _ := os.ReadDir(root) // the root may not exist yet
		for _, file := range files {
			if strings.HasPrefix(file.Name(), storePrefix) {
				size := measure(filepath.Join(root, file.Name()), cachedSize{})
				all[root] = append(all[root], wire.StorageUse{User: users[file.Name()], EnvironmentBytes: size.bytes, MeasuredAt: size.at})
			}
		}
	}
	if ctx.Err() == nil { // do not cache sizes from canceled measurements
		d.sizes = sizes
	}
	return all
}
