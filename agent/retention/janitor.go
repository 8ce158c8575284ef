package retention

import (
	"cmp"
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"rcd/agent/state"
	"rcd/model"
)

const (
	// rescanEvery is how often the janitor lists all records, to find changes that the agent has not made.
	rescanEvery = time.Hour
	// filesDelay batches sweeps of the working directories, because each sweep lists all of them.
	filesDelay = 10 * time.Second
	// maxCopyRecords limits the records of copy jobs, which clients read only once. Otherwise a
	// night of rc fetch --watch would evict all job logs. It is three times the limit on concurrent
	// copies.
	maxCopyRecords = 100
	// largeCopy is the minimum size at which a copy job's record, which contains the downloaded
	// data, is removed to free disk space. Smaller records total at most 13 MB.
	largeCopy = 128 << 10
	// maxLargeInMemory is how many large records of other jobs RemoveLargeCopies leaves in memory.
	// Their clients may not have read them yet, and deleting them frees no disk space.
	maxLargeInMemory = 4
)

// AckedFile in a record means that the leader has the outcome. Its mtime is the time of the ack.
const AckedFile = "acked"

// Host is what a Janitor needs from the agent.
type Host interface {
	// Records lists the records on disk, acked or not.
	Records() ([]model.JobRef, error)
	// Dir returns the path of a record.
	Dir(model.JobRef) string
	// IsCopy reports whether a record is that of a transfer; see model.JobSpec.IsTransfer.
	IsCopy(model.JobRef) bool
	// IsInMemory reports whether a record is on a tmpfs, because its job started on a full disk.
	IsInMemory(model.JobRef) bool
	// Remove deletes a record.
	Remove(model.JobRef) error
	// Limits returns how many acked records may stay, and their total size. It must take no lock: it
	// is the only method that is called under the Janitor's.
	Limits() (records int, bytes int64)
	// MarkFiles records the end of a job for the directory in which it ran.
	MarkFiles(job uint64, end time.Time)
	// WakeFiles requests a sweep of these directories. It does not block.
	WakeFiles()
}

// Janitor deletes the records of acked jobs when they exceed the limits of the configuration, the
// oldest ack first. It keeps records that are being read. Its work for one job does not depend on the
// number of records.
//
// It is safe for concurrent use. Hold, Index and Wake can be called under any lock.
type Janitor struct {
	host Host
	log  *slog.Logger
	work chan struct{} // capacity 1

	mu     sync.Mutex // guards the fields below
	acked  map[model.JobRef]ackedRecord
	order  []ackedRecord       // the values of acked, sorted by compare
	bytes  int64               // their sum
	copies []ackedRecord       // those of them that are copies, sorted in the same way
	leases map[uint64][]uint64 // by job, sorted: those that may have a record, at least all acked ones
	held   map[model.JobRef]int
}

// ackedRecord describes the record of an acked job.
type ackedRecord struct {
	model.JobRef
	at       time.Time
	bytes    int64
	isCopy   bool
	inMemory bool
}

func (r ackedRecord) compare(other ackedRecord) int {
	return cmp.Or(r.at.Compare(other.at), cmp.Compare(r.Lease, other.Lease), cmp.Compare(r.Job, other.Job))
}

// New returns a Janitor without records. It deletes nothing until Run is called.
func New(host Host, log *slog.Logger) *Janitor {
	return &Janitor{
		host: host, log: log, work: make(chan struct{}, 1),
		acked: map[model.JobRef]ackedRecord{}, leases: map[uint64][]uint64{}, held: map[model.JobRef]int{},
	}
}

// Wake requests a check of the limits. It never blocks.
func (g *Janitor) Wake() {
	select {
	case g.work <- struct{}{}:
	default:
	}
}

// Run enforces the limits until ctx ends.
func (g *Janitor) Run(ctx context.Context) {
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
			g.host.WakeFiles()
		case <-rescan.C:
			g.sweep(ctx)
		case <-ctx.Done():
			return
		}
	}
}

// Index lets HoldLatest find a record. It does not wait for the disk.
func (g *Janitor) Index(k model.JobRef) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if i, found := slices.BinarySearch(g.leases[k.Job], k.Lease); !found {
		g.leases[k.Job] = slices.Insert(g.leases[k.Job], i, k.Lease)
	}
}

// Add registers a record, and counts it if the job is acked.
func (g *Janitor) Add(k model.JobRef) {
	g.Index(k)
	dir := g.host.Dir(k)
	info, err := os.Stat(filepath.Join(dir, AckedFile))
	if err != nil {
		return
	}
	g.host.MarkFiles(k.Job, info.ModTime())
	r := ackedRecord{JobRef: k, at: info.ModTime(), bytes: state.Size(dir), isCopy: g.host.IsCopy(k), inMemory: g.host.IsInMemory(k)}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.uncount(k)
	i, _ := slices.BinarySearchFunc(g.order, r, ackedRecord.compare)
	g.acked[k], g.order, g.bytes = r, slices.Insert(g.order, i, r), g.bytes+r.bytes
	if r.isCopy {
		i, _ := slices.BinarySearchFunc(g.copies, r, ackedRecord.compare)
		g.copies = slices.Insert(g.copies, i, r)
	}
}

// AddNewest is Add for a job that has just been acked. Its record is the last to be deleted, also if the clock
// has been set back.
func (g *Janitor) AddNewest(k model.JobRef) {
	var newest time.Time
	g.mu.Lock()
	if n := len(g.order); n > 0 {
		newest = g.order[n-1].at
	}
	g.mu.Unlock()
	if newest.After(time.Now()) {
		_ = os.Chtimes(filepath.Join(g.host.Dir(k), AckedFile), time.Time{}, newest.Add(time.Millisecond)) // Add skips a missing mark
	}
	g.Add(k)
}

// uncount exempts a record from the limits. The caller holds mu.
func (g *Janitor) uncount(k model.JobRef) {
	r, ok := g.acked[k]
	if !ok {
		return
	}
	i, _ := slices.BinarySearchFunc(g.order, r, ackedRecord.compare)
	copy(g.order[1:], g.order[:i]) // it is one of the oldest, so few are moved
	g.order, g.bytes = g.order[1:], g.bytes-r.bytes
	delete(g.acked, k)
	if r.isCopy {
		g.copies = slices.DeleteFunc(g.copies, func(c ackedRecord) bool { return c.JobRef == k })
	}
}

// forget unregisters a record that does not exist.
func (g *Janitor) forget(k model.JobRef) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.uncount(k)
	g.leases[k.Job] = slices.DeleteFunc(g.leases[k.Job], func(lease uint64) bool { return lease == k.Lease })
	if len(g.leases[k.Job]) == 0 {
		delete(g.leases, k.Job)
	}
}

// Hold protects the record of a job until release is called.
func (g *Janitor) Hold(k model.JobRef) (release func()) {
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

// HoldLatest is Hold for the latest lease of an acked job. release is nil if the host has no record
// of the job.
func (g *Janitor) HoldLatest(number uint64) (k model.JobRef, release func()) {
	g.mu.Lock()
	leases := slices.Clone(g.leases[number])
	g.mu.Unlock()
	for _, lease := range slices.Backward(leases) {
		k := model.JobRef{Job: number, Lease: lease}
		if _, err := os.Stat(g.host.Dir(k)); err == nil {
			return k, g.Hold(k)
		}
	}
	return model.JobRef{}, nil
}

// sweep compares the registered records with those on disk, and deletes those that exceed the limits.
func (g *Janitor) sweep(ctx context.Context) {
	missing := g.registered() // first, so that a record that is added meanwhile is not missing
	keys, err := g.host.Records()
	if err != nil {
		g.log.Warn("failed to list the records of jobs", "err", err)
		return
	}
	for _, k := range keys {
		if counted := missing[k]; !counted {
			g.Add(k)
		}
		delete(missing, k)
	}
	for k := range missing {
		g.forget(k)
	}
	g.trim(ctx)
}

// registered returns all registered records, and whether each is counted.
func (g *Janitor) registered() map[model.JobRef]bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	all := map[model.JobRef]bool{}
	for job, leases := range g.leases {
		for _, lease := range leases {
			k := model.JobRef{Job: job, Lease: lease}
			_, all[k] = g.acked[k]
		}
	}
	return all
}

// trim deletes the records that exceed the limits.
func (g *Janitor) trim(ctx context.Context) {
	g.removeAll(ctx, g.excessCopies())
	g.removeAll(ctx, g.excess())
}

func (g *Janitor) removeAll(ctx context.Context, keys []model.JobRef) {
	for _, k := range keys {
		if ctx.Err() != nil {
			return
		}
		if err := g.remove(k); err != nil {
			g.log.Warn("failed to remove the record of a job", "job", k.Job, "err", err)
		}
	}
}

// excessCopies returns the oldest copy records that must be deleted to meet the count and size
// limits. It skips records that are being read.
func (g *Janitor) excessCopies() (out []model.JobRef) {
	g.mu.Lock()
	defer g.mu.Unlock()
	_, maxTotal := g.host.Limits()
	total := g.bytes
	for i, r := range g.copies {
		if len(g.copies)-i <= maxCopyRecords && total <= maxTotal {
			break
		}
		if g.held[r.JobRef] == 0 {
			total -= r.bytes
			out = append(out, r.JobRef)
		}
	}
	return out
}

// RemoveLargeCopies deletes the large records of copies that no client reads, to free disk space.
// To free memory, it also deletes all but the newest large records of other jobs that are in memory.
func (g *Janitor) RemoveLargeCopies(ctx context.Context) {
	var large []model.JobRef
	inMemory := 0
	g.mu.Lock()
	for _, r := range slices.Backward(g.order) {
		switch {
		case r.bytes < largeCopy, g.held[r.JobRef] > 0:
		case r.isCopy:
			large = append(large, r.JobRef)
		case r.inMemory:
			inMemory++
			if inMemory > maxLargeInMemory {
				large = append(large, r.JobRef)
			}
		}
	}
	g.mu.Unlock()
	g.removeAll(ctx, large)
}

// RemoveOldCopies deletes the records of all but the newest copy jobs, except those that a client is
// reading. On a full disk, this makes room for the record of the next copy job.
func (g *Janitor) RemoveOldCopies(ctx context.Context) {
	const keep = 4 // their clients may not have read them yet
	var old []model.JobRef
	g.mu.Lock()
	for _, r := range g.copies[:max(len(g.copies)-keep, 0)] {
		if g.held[r.JobRef] == 0 {
			old = append(old, r.JobRef)
		}
	}
	g.mu.Unlock()
	g.removeAll(ctx, old)
}

// excess returns the other records to delete, oldest first. Copies do not count.
func (g *Janitor) excess() []model.JobRef {
	g.mu.Lock()
	defer g.mu.Unlock()
	count, total := len(g.order)-len(g.copies), g.bytes
	for _, r := range g.copies {
		total -= r.bytes
	}
	maxCount, maxTotal := g.host.Limits()
	var out []model.JobRef
	for _, r := range g.order {
		if count <= maxCount && total <= maxTotal {
			break
		}
		if r.isCopy || g.held[r.JobRef] > 0 {
			continue
		}
		count, total = count-1, total-r.bytes
		out = append(out, r.JobRef)
	}
	return out
}

func (g *Janitor) remove(k model.JobRef) error {
	// Check the mark again: the job may have been recalled.
	if _, err := os.Stat(filepath.Join(g.host.Dir(k), AckedFile)); err != nil {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.uncount(k)
		return nil
	}
	if err := g.host.Remove(k); err != nil {
		return err
	}
	g.forget(k)
	return nil
}
