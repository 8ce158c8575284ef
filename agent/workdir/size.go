package workdir

import (
	"context"
	"maps"
	"os"
	"path/filepath"
	"sync"
	"time"

	"rcd/internal/files/bundle"
	"rcd/model"
	"rcd/wire"
)

const (
	// countTime is the timeout for Count. It must be below the 3 s that the leader waits.
	countTime = time.Second
	// A count that takes longer than slowCount is cached for countTTL, because any user can request
	// one and the dashboard polls it.
	slowCount = 50 * time.Millisecond
	countTTL  = 30 * time.Second
)

// counter caches the results of recent slow calls to Count.
type counter struct {
	mu   sync.Mutex // held during a count
	slow map[uint64]count
}

func (c *counter) forget(number uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.slow, number)
}

type count struct {
	wire.HostResults
	at time.Time
}

// Count returns the file count and total size of the results in a job's directory.
func (d *Dirs) Count(ctx context.Context, number uint64) wire.HostResults {
	ctx, cancel := context.WithTimeout(ctx, countTime)
	defer cancel()
	c := &d.counter
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.DeleteFunc(c.slow, func(_ uint64, old count) bool { return time.Since(old.at) > countTTL })
	if recent, ok := c.slow[number]; ok {
		return recent.HostResults
	}
	if ctx.Err() != nil {
		return wire.HostResults{State: wire.ResultsUnknown}
	}
	began := time.Now()
	size := d.count(ctx, number)
	if time.Since(began) > slowCount {
		c.slow[number] = count{size, time.Now()}
	}
	return size
}

func (d *Dirs) count(ctx context.Context, number uint64) wire.HostResults {
	for _, root := range d.Roots() {
		dir := filepath.Join(root, model.JobID(number))
		if _, err := os.Lstat(dir); err != nil {
			continue
		}
		o, size := readOrigin(dir), wire.HostResults{State: wire.ResultsCounted}
		size.Unchanged = !d.InUse(number) && len(deletionsOf(dir)) == 0
		for f, err := range d.results(ctx, dir, Selection{Paths: o.resultPaths()}) {
			size.AtLeast = err != nil
			if err != nil || f.Type != bundle.Dir {
				size.Unchanged = false
			}
			if f.Type == bundle.File {
				size.Files++
				size.Bytes += f.Size
			}
		}
		size.Fetched = d.hasVersion(ctx, dir, Version{o.allWork(), o.Fetched})
		return size
	}
	return wire.HostResults{State: wire.ResultsDeleted}
}

// Sizes measures an attempt's results inside and outside its --results paths. It returns nil if it
// cannot list them all.
func (d *Dirs) Sizes(ctx context.Context, a Attempt, paths []string) *model.ResultSizes {
	dir, err := d.find(a)
	if err != nil {
		return nil
	}
	var sizes model.ResultSizes
	for f, err := range d.results(ctx, dir, Selection{Paths: paths, Part: model.PartAll}) {
		switch {
		case err != nil:
			return nil
		case f.Type == bundle.Dir:
		case covers(paths, string(f.Path)):
			sizes.Files++
			sizes.Bytes += f.Size
		default:
			sizes.RestFiles++
			sizes.RestBytes += f.Size
		}
	}
	if !isDir(dir) { // removed during the walk, so the sizes may be incomplete
		return nil
	}
	return &sizes
}
