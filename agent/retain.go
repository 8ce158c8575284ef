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

const (
	// rescanEvery is how often the janitor lists all records, to find changes that the agent has not made.
	rescanEvery = time.Hour
	// filesDelay is how long a sweep of the directories of jobs waits, so that one serves many jobs. It
	// lists all of them.
	filesDelay = 10 * time.Second
)

// janitor deletes the records of acked jobs when they exceed the limits of the configuration, the
// oldest ack first. It keeps records that are being read. Its work for one job does not depend on the
// number of records.
type janitor struct {
	agent *agent
	work  chan struct{} // capacity 1

	mu     sync.Mutex // guards the fields below
	acked  map[key]kept
	order  []kept              // the values of acked, sorted by compare
	bytes  int64               // their sum
	leases map[uint64][]uint64 // by job, sorted: those that may have a record, at least all acked ones
	held   map[key]int
}

// kept describes the record of an acked job.
type kept struct {
	key
	at    time.Time
	bytes int64
}

func (r kept) compare(other kept) int {
	return cmp.Or(r.at.Compare(other.at), cmp.Compare(r.lease, other.lease), cmp.Compare(r.job, other.job))
}

func newJanitor(a *agent) *janitor {
	return &janitor{agent: a, work: make(chan struct{}, 1), acked: map[key]kept{}, leases: map[uint64][]uint64{}, held: map[key]int{}}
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
	ctx := g.agent.ctx
	rescan := time.NewTicker(rescanEvery)
	defer rescan.Stop()
	var filesDue <-chan time.Time
	g.sweep(ctx)
	for {
		select {
		case <-g.work:
			g.trim(ctx)
			if filesDue == nil {
				filesDue = time.After(filesDelay)
			}
		case <-filesDue:
			filesDue = nil
			g.agent.wakeFiles()
		case <-rescan.C:
			g.sweep(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// index lets holdLatest find a record. It does not wait for the disk.
func (g *janitor) index(k key) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if i, found := slices.BinarySearch(g.leases[k.job], k.lease); !found {
		g.leases[k.job] = slices.Insert(g.leases[k.job], i, k.lease)
	}
}

// add registers a record, and counts it if the job is acked.
func (g *janitor) add(k key) {
	g.index(k)
	dir := g.agent.dirOf(k)
	info, err := os.Stat(filepath.Join(dir, ackedFile))
	if err != nil {
		return
	}
	g.agent.markFiles(k.job, info.ModTime())
	r := kept{key: k, at: info.ModTime(), bytes: state.Size(dir)}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.uncount(k)
	i, _ := slices.BinarySearchFunc(g.order, r, kept.compare)
	g.acked[k], g.order, g.bytes = r, slices.Insert(g.order, i, r), g.bytes+r.bytes
}

// uncount exempts a record from the limits. The caller holds mu.
func (g *janitor) uncount(k key) {
	r, ok := g.acked[k]
	if !ok {
		return
	}
	i, _ := slices.BinarySearchFunc(g.order, r, kept.compare)
	copy(g.order[1:], g.order[:i]) // it is one of the oldest, so few are moved
	g.order, g.bytes = g.order[1:], g.bytes-r.bytes
	delete(g.acked, k)
}

// forget unregisters a record that does not exist.
func (g *janitor) forget(k key) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.uncount(k)
	g.leases[k.job] = slices.DeleteFunc(g.leases[k.job], func(lease uint64) bool { return lease == k.lease })
	if len(g.leases[k.job]) == 0 {
		delete(g.leases, k.job)
	}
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
	g.mu.Lock()
	leases := slices.Clone(g.leases[number])
	g.mu.Unlock()
	for _, lease := range slices.Backward(leases) {
		if k := (key{number, lease}); g.agent.hasRecord(k) {
			return k, g.hold(k)
		}
	}
	return key{}, nil
}

// sweep compares the registered records with those on disk, and deletes those that exceed the limits.
func (g *janitor) sweep(ctx context.Context) {
	missing := g.registered() // first, so that a record that is added meanwhile is not missing
	keys, err := g.agent.jobKeys()
	if err != nil {
		g.agent.log.Warn("failed to list the records of jobs", "err", err)
		return
	}
	for _, k := range keys {
		if counted := missing[k]; !counted {
			g.add(k)
		}
		delete(missing, k)
	}
	for k := range missing {
		g.forget(k)
	}
	g.trim(ctx)
}

// registered returns all registered records, and whether each is counted.
func (g *janitor) registered() map[key]bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	all := map[key]bool{}
	for job, leases := range g.leases {
		for _, lease := range leases {
			_, all[key{job, lease}] = g.acked[key{job, lease}]
		}
	}
	return all
}

// trim deletes the records that exceed the limits.
func (g *janitor) trim(ctx context.Context) {
	for _, k := range g.excess() {
		if ctx.Err() != nil {
			return
		}
		if err := g.remove(k); err != nil {
			g.agent.log.Warn("failed to remove the record of a job", "job", k.job, "err", err)
		}
	}
}

// excess returns the records to delete, oldest first.
func (g *janitor) excess() []key {
	g.mu.Lock()
	defer g.mu.Unlock()
	count, total := len(g.order), g.bytes
	bounds := g.agent.settings()
	var out []key
	for _, r := range g.order {
		if count <= bounds.KeepJobs && total <= bounds.KeepBytes {
			break
		}
		if g.held[r.key] > 0 {
			continue
		}
		count, total = count-1, total-r.bytes
		out = append(out, r.key)
	}
	return out
}

func (g *janitor) remove(k key) error {
	// Check the mark again: the job may have been recalled.
	if _, err := os.Stat(filepath.Join(g.agent.dirOf(k), ackedFile)); err != nil {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.uncount(k)
		return nil
	}
	g.agent.at(atRemoving)
	if err := shim.RemoveDir(g.agent.dirOf(k)); err != nil {
		return err
	}
	g.forget(k)
	return nil
}
