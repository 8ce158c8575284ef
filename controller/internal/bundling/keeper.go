package bundling

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"rcd/controller/copies"
	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/internal/bundle"
	"rcd/internal/bundle/store"
	"rcd/internal/compress"
	"rcd/internal/progress"
	"rcd/model"
)

const (
	// bundlesDir is the directory for bundles, inside the data directory.
	bundlesDir = "bundles"

	// agesFile has their ages, in the same place.
	agesFile = "bundle-ages.json"
	// leaseTime is how long a bundle that no job needs is protected after a step of an upload or a submit.
	leaseTime = 5 * time.Minute
	// readWithin limits the wait for a current lease table.
	readWithin = 5 * time.Second
)

// Table is the part of the lease table that a Keeper reads.
type Table interface {
	NeededBundles() []fsm.NeededBundle
	KeptResults(nowMS int64) []fsm.KeptBundle
	Job(number uint64) *model.Job
	LastJob() uint64
	Settings() model.Settings
}

// Controller is what a Keeper needs from its controller. Its methods may be called concurrently, and only
// those with a context block.
type Controller interface {
	// Table returns the local lease table, which may be old. CurrentTable returns one with every
	// acknowledged change.
	Table() Table
	CurrentTable(ctx context.Context) (Table, error)
	// Propose commits a command, if this controller leads.
	Propose(ctx context.Context, body any) error
	// Now returns the cluster time.
	Now() time.Time
	IsLeader() bool
	// Members returns the IDs of all controllers, and Voters those with a vote. The caller owns the slices.
	Members() []string
	Voters() []string
	// IsTieBreaker reports whether a controller is the last choice for data.
	IsTieBreaker(node string) bool
	// Peer returns the round tripper to the Handler of another controller.
	Peer(node string) http.RoundTripper

	// Spawn runs f in a goroutine that the controller ends and waits for when it closes. It returns
	// false if the controller is already closed.
	Spawn(f func(context.Context)) bool
	// RaiseAlarm adds an alarm, or replaces the message of the one with this code.
	RaiseAlarm(code string, since time.Time, message string)
	ClearAlarm(code string)
}

// Config configures a Keeper.
type Config struct {
	NodeID  string
	DataDir string // of the controller
	Limit   copies.Limit
	Disk    func(dir string) (size, free int64, err error) // see store.Options
	Logger  *slog.Logger
}

// Keeper maintains the bundles of this controller, and implements api.BundleBackend. Its methods may be
// called concurrently.
type Keeper struct {
	c      Controller
	config Config
	limit  atomic.Pointer[copies.Limit] // never nil

	sent, fetched compress.Link // the objects of get, with all other controllers

	opening *semaphore.Weighted // 1, held while the directory is read
	store   atomic.Pointer[store.Store]

	transfers *semaphore.Weighted    // one for each object that a pull has in memory
	forwards  *semaphore.Weighted    // the same for forwarders
	source    atomic.Pointer[string] // the controller that has last delivered an object; never nil
	changed   atomic.Bool            // the needed bundles may differ from needed
	needed    atomic.Pointer[[]need] // as of the last tick; never nil
	retained  atomic.Pointer[[]need] // see retainedOf; some ticks older; never nil
	evicting  *semaphore.Weighted    // 1, held from a plan until its room is taken
	caching   *semaphore.Weighted    // 1, held while a cache-only bundle is fetched
	atRisk    atomic.Int64           // the needed bundles without a majority at the last census of this leader

	mu     sync.Mutex // guards the fields below
	leases map[store.Key]lease
	pulls  map[store.Key]*pull
	// declined are the second copies for which this controller has no free room, with the reason.
	declined map[store.Key]error
	received map[string]*progress.Mark // see receivedFrom
	// cacheUploads are the cache-only bundles whose objects a host has yet to send to this leader.
	cacheUploads map[store.Key]bool
}

// lease protects a bundle between its upload and the job that names it.
type lease struct {
	until time.Time
	// after is the last job when the lease was renewed. The end of a later job with the bundle ends the lease.
	after uint64
	// target is the controller that receives the upload, if this one is the leader.
	target string
	// forwarder is nil unless this controller leads and is the target of a large upload.
	forwarder *forwarder
	// hosts is empty unless this controller leads and hosts supply some of the objects.
	hosts hostWait
}

// need is a bundle that is needed or retained, and a job that names it.
type need struct {
	key       store.Key
	job       uint64
	results   bool          // it has the results of that job
	serves    *model.Serves // of that job, which may have ended long ago
	outputs   bool          // it is a submit with outputs of earlier jobs, of which its owner has a copy
	cacheOnly bool          // no job names it; see bundleCache
	value     value
	optional  bool      // see fsm.NeededBundle
	since     time.Time // unless inUse: when its time on the controllers has begun
}

// New returns a Keeper. It serves requests at once, and repairs and evicts only while Run runs.
func New(c Controller, config Config) *Keeper {
	k := &Keeper{
		c: c, config: config, opening: semaphore.NewWeighted(1), transfers: semaphore.NewWeighted(maxTransfers),
		leases: map[store.Key]lease{}, pulls: map[store.Key]*pull{}, evicting: semaphore.NewWeighted(1),
		received: map[string]*progress.Mark{}, forwards: semaphore.NewWeighted(maxTransfers), caching: semaphore.NewWeighted(1),
		cacheUploads: map[store.Key]bool{},
	}
	k.source.Store(new(string))
	k.needed.Store(new([]need))
	k.retained.Store(new([]need))
	k.SetLimit(config.Limit)
	k.Restored()
	return k
}

// SetLimit replaces the limit of all bundles. Those that are needed and last copies stay, also above it.
func (k *Keeper) SetLimit(limit copies.Limit) { k.limit.Store(&limit) }

func (k *Keeper) limitOn(disk int64) int64 {
	limit := k.limit.Load()
	return limit.Bytes + disk/100*int64(limit.Percent)
}

// open returns the store. After an error, the next call tries again.
func (k *Keeper) open(ctx context.Context) (*store.Store, error) {
	if s := k.store.Load(); s != nil {
		return s, nil
	}
	if err := k.opening.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer k.opening.Release(1)
	if s := k.store.Load(); s != nil {
		return s, nil
	}
	s, err := store.Open(ctx, store.Options{
		Dir: filepath.Join(k.config.DataDir, bundlesDir), Limit: k.limitOn, Keep: bundle.Retention, Durable: true, HalfForResults: true,
		AgesFile: filepath.Join(k.config.DataDir, agesFile), KeepResults: k.keepResults, Needed: k.protected, Disk: k.config.Disk, Logger: k.config.Logger,
	})
	if ctx.Err() == nil && err != nil {
		err = fmt.Errorf("%w: %w", store.ErrNoRoom, err)
	}
	k.store.Store(s)
	return s, err
}

func (k *Keeper) keepResults() time.Duration {
	settings := k.c.Table().Settings()
	return time.Duration(settings.KeepResults()) * time.Millisecond
}

// protected returns the bundles that must not be evicted.
func (k *Keeper) protected(ctx context.Context) (map[store.Key]bool, error) {
	keys, last, err := k.readProtected(ctx)
	for _, key := range last {
		keys[key] = true
	}
	return keys, err
}

// readProtected returns the bundles that are needed or leased, and those that only results.evict may take: the optional
// ones, and then the last copies in the order of retainedOf. The local lease table is not enough: after a restart,
// and on a follower that is behind, it lacks jobs.
func (k *Keeper) readProtected(ctx context.Context) (keys map[store.Key]bool, last []store.Key, err error) {
	keys = map[store.Key]bool{}
	k.mu.Lock() // before the read, which then has the job of each lease that has ended
	for key, l := range k.leases {
		keys[key] = time.Now().Before(l.until)
	}
	k.mu.Unlock()
	ctx, cancel := context.WithTimeout(ctx, readWithin)
	defer cancel()
	table, err := k.c.CurrentTable(ctx)
	if err != nil {
		return nil, nil, err
	}
	var optional []store.Key
	for _, n := range needsOf(table) {
		if n.optional {
			optional = append(optional, n.key)
		} else {
			keys[n.key] = true
		}
	}
	for _, n := range k.retainedOf(table, nil) {
		if n.value > secondCopy {
			last = append(last, n.key)
		}
	}
	optional = slices.DeleteFunc(optional, func(key store.Key) bool { return slices.Contains(last, key) })
	return keys, append(optional, last...), nil
}

// renew extends the lease of a bundle. Touch or begin the bundle afterwards, which protects it from an
// eviction that has already read the leases.
func (k *Keeper) renew(key store.Key, after uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	l := k.leases[key]
	l.until, l.after = time.Now().Add(leaseTime), max(l.after, after)
	k.leases[key] = l
}

// endLeases deletes the leases for which over returns true.
func (k *Keeper) endLeases(over func(store.Key, lease) bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.DeleteFunc(k.leases, over)
}

// Applied is called for each entry by the goroutine of the state machine, and does not block.
func (k *Keeper) Applied(events []command.Event) {
	var done *model.Job
	for _, e := range slices.Backward(events) {
		if e.Kind == command.EventResults {
			k.recorded(k.c.Table().Job(e.Job))
		}
		if e.Kind == command.EventService { // it may have been the last one that needed a bundle
			k.changed.Store(true)
		}
		if e.Kind != command.EventJobQueued && e.Kind != command.EventJobPlaced && e.Kind != command.EventJobEnded {
			continue
		}
		j := k.c.Table().Job(e.Job)
		if j == nil || !j.HasDirectory() {
			continue
		}
		if k.changed.Store(true); j.Bundle == nil {
			continue
		}
		// Of the members of an array, which share their bundle, the last one decides.
		superseded := done != nil && done.Bundle == j.Bundle && done.Number > j.Number
		if !j.State.Terminal() || superseded {
			continue
		}
		done = j
		if id, err := bundle.ParseSum(j.Bundle.ID); err == nil {
			key := keyOf(j.OwnerKey(), id)
			k.mu.Lock()
			if k.leases[key].after < j.Number {
				delete(k.leases, key)
			}
			k.mu.Unlock()
		}
	}
}

// Restored marks all jobs as changed.
func (k *Keeper) Restored() { k.changed.Store(true) }

// Usage returns the space that the bundles take, or false until their directory was read.
func (k *Keeper) Usage() (store.Usage, bool) {
	if s := k.store.Load(); s != nil {
		return s.Usage(), true
	}
	return store.Usage{}, false
}

// keyOf returns the key of a bundle. The directory of an owner is named by its model.OwnerKey.
func keyOf(owner string, id bundle.Sum) store.Key {
	if parsed, err := store.ParseOwner(owner); err == nil {
		return store.Key{Owner: parsed, ID: id}
	}
	return store.Key{Owner: store.OwnerOf(owner), ID: id}
}

func needsOf(table Table) (list []need) {
	for _, b := range table.NeededBundles() {
		if id, err := bundle.ParseSum(b.ID); err == nil { // the lease table has checked it
			outputs := !b.Results && b.Job.Serves == nil && b.Job.Mirror != nil && b.Job.Mirror.Outputs
			list = append(list, need{key: keyOf(b.Owner, id), job: b.Job.Number, results: b.Results, outputs: outputs, optional: b.Spare, serves: b.Job.Serves})
		}
	}
	return list
}
