package agent

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"rcd/agent/shim"
	"rcd/agent/state"
)

// janitor deletes the records of acked jobs when they exceed the limits of the configuration, the
// oldest ack first. It keeps records that are being read.
type janitor struct {
	agent *agent
	work  chan struct{} // capacity 1

	mu    sync.Mutex // guards the fields below
	acked map[key]kept
	held  map[key]int
}

// kept describes the record of an acked job.
type kept struct {
	at    time.Time
	bytes int64
}

func newJanitor(a *agent) *janitor {
	return &janitor{agent: a, work: make(chan struct{}, 1), acked: map[key]kept{}, held: map[key]int{}}
}

// wake requests a check of the limits. It never blocks.
func (g *janitor) wake() {
	select {
	case g.work <- struct{}{}:
	default:
	}
}

// run enforces the limits until the agent stops.
func (g *janitor) run() {
	for {
		g.sweep(g.agent.ctx)
		g.agent.wakeFiles()
		select {
		case <-g.work:
		case <-time.After(time.Hour):
		case <-g.agent.ctx.Done():
			return
		}
	}
}

// add registers an acked job.
func (g *janitor) add(k key) {
	dir := g.agent.dirOf(k)
	info, err := os.Stat(filepath.Join(dir, ackedFile))
	if err != nil {
		return
	}
	g.agent.markFiles(k.job, info.ModTime())
	size := state.Size(dir)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.acked[k] = kept{at: info.ModTime(), bytes: size}
}

// hold protects the record of a job until release is called.
func (g *janitor) hold(k key) (release func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.held[k]++
	return sync.OnceFunc(func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.held[k]--; g.held[k] == 0 {
			delete(g.held, k)
		}
	})
}

// holdLatest is hold for the latest lease of an acked job. release is nil if the host has no record
// of the job.
func (g *janitor) holdLatest(number uint64) (k key, release func()) {
	entries, err := os.ReadDir(filepath.Join(g.agent.config.DataDir, jobsDir))
	if err != nil {
		return key{}, nil
	}
	for _, e := range entries {
		if at, ok := parseKey(e.Name()); ok && at.job == number && at.lease > k.lease {
			k = at
		}
	}
	if k == (key{}) {
		return k, nil
	}
	return k, g.hold(k)
}

// sweep deletes records that exceed the limits.
func (g *janitor) sweep(ctx context.Context) {
	keys, err := g.agent.jobKeys()
	if err != nil {
		g.agent.log.Warn("failed to list the records of jobs", "err", err)
		return
	}
	present := map[key]bool{}
	for _, k := range keys {
		present[k] = true
		g.mu.Lock()
		_, known := g.acked[k]
		g.mu.Unlock()
		if !known {
			g.add(k)
		}
	}
	for _, k := range g.excess(present) {
		if ctx.Err() != nil {
			return
		}
		if err := g.remove(k); err != nil {
			g.agent.log.Warn("failed to remove the record of a job", "job", k.job, "err", err)
		}
	}
}

// excess returns the records to delete, oldest first.
func (g *janitor) excess(present map[key]bool) []key {
	g.mu.Lock()
	defer g.mu.Unlock()
	var order []key
	var total int64
	for k, v := range g.acked {
		if !present[k] {
			delete(g.acked, k)
			continue
		}
		order = append(order, k)
		total += v.bytes
	}
	slices.SortFunc(order, func(x, y key) int {
		return cmp.Or(g.acked[x].at.Compare(g.acked[y].at), cmp.Compare(x.lease, y.lease))
	})
	count := len(order)
	bounds := g.agent.settings()
	var out []key
	for _, k := range order {
		if count <= bounds.KeepJobs && total <= bounds.KeepBytes {
			break
		}
		if g.held[k] > 0 {
			continue
		}
		count, total = count-1, total-g.acked[k].bytes
		out = append(out, k)
	}
	return out
}

func (g *janitor) remove(k key) error {
	// Check the mark again: the job may have been recalled.
	if _, err := os.Stat(filepath.Join(g.agent.dirOf(k), ackedFile)); err != nil {
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.acked, k)
		return nil
	}
	g.agent.at(atRemoving)
	if err := shim.RemoveDir(g.agent.dirOf(k)); err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.acked, k)
	return nil
}
