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
	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/store"
	"rcd/internal/net/compress"
	"rcd/internal/net/progress"
	"rcd/model"
)

const (
	// bundlesDir holds the bundles (uploaded projects and job results), inside the data directory.
	bundlesDir = "bundles"

	// agesFile records each bundle's age, which decides when the bundle expires. The file is in the
	// data directory.
	agesFile = "bundle-ages.json"
	// leaseTime is how long each upload or submission request protects a bundle from eviction, even
	// if no job uses the bundle yet.
	leaseTime = 5 * time.Minute
	// readWithin is the timeout for reading the up-to-date cluster state (Controller.CurrentTable).
	readWithin = 5 * time.Second
)

// Table is the part of the replicated cluster state (the lease table) that a Keeper reads.
type Table interface {
	NeededBundles() []fsm.NeededBundle
	KeptResults(nowMS int64) []fsm.KeptBundle
	Job(number uint64) *model.Job
	LastJob() uint64
	Settings() model.Settings
}

// Controller is what a Keeper needs from its controller. Its methods may be called concurrently.
// Only methods that take a context may block.
type Controller interface {
	// Table returns this controller's copy of the cluster state, which may be stale. CurrentTable
	// returns a copy that includes every acknowledged change.
	Table() Table
	CurrentTable(ctx context.Context) (Table, error)
	// Propose commits a command. It fails unless this controller is the leader.
	Propose(ctx context.Context, body any) error
	// Now returns the cluster time.
	Now() time.Time
	IsLeader() bool
	// Members returns the IDs of all controllers, and Voters returns the voters' IDs. The caller
	// owns the slices.
	Members() []string
	Voters() []string
	// IsTieBreaker reports whether a controller votes but avoids leading. Such a controller is the
	// last choice for a replica.
	IsTieBreaker(node string) bool
	// Peer returns a transport that reaches another controller's Handler.
	Peer(node string) http.RoundTripper

	// Spawn runs f in a goroutine, which the controller cancels and waits for when it closes. It
	// returns false if the controller is already closed.
	Spawn(f func(context.Context)) bool
	// RaiseAlarm adds an alarm, or replaces the one with this code. Its message is title + rest.
	RaiseAlarm(code string, since time.Time, title, rest string)
	ClearAlarm(code string)
}

// Config configures a Keeper.
type Config struct {
	NodeID  string
	DataDir string // the controller's data directory
	Limit   copies.Limit
	Disk    func(dir string) (size, free int64, err error) // see store.Options
	Logger  *slog.Logger
}

// Keeper stores, replicates and evicts this controller's bundles (uploaded projects and job
// results). It implements api.BundleBackend, and its methods may be called concurrently.
type Keeper struct {
	c      Controller
	config Config
	limit  atomic.Pointer[copies.Limit] // never nil

	sent, fetched compress.Link // compression state for get requests, shared by all peers

	opening *semaphore.Weighted // a lock, held while the store is being opened
	store   atomic.Pointer[store.Store]

	transfers *semaphore.Weighted    // limits the objects that downloads hold in memory
	forwards  *semaphore.Weighted    // limits the objects that forwarders hold in memory
	source    atomic.Pointer[string] // the last controller to deliver an object; never nil
	changed   atomic.Bool            // set when the needed field must be recomputed
	needed    atomic.Pointer[[]need] // bundles of unfinished jobs and services; never nil
	retained  atomic.Pointer[[]need] // finished jobs' results; refreshed less often; never nil
	evicting  *semaphore.Weighted    // a lock, held from planning an eviction to using the space
	caching   *semaphore.Weighted    // a lock, held while a cache-only bundle is fetched
	atRisk    atomic.Int64           // number of bundles that were not on a quorum when last checked

	mu     sync.Mutex // guards the fields below
	leases map[store.Key]lease
	pulls  map[store.Key]*pull
	// declined holds the finished jobs' results that this controller had no space to fetch, with
	// the error for each. It lists only results that a host also stores.
	declined map[store.Key]error
	received map[string]*progress.Mark // see receivedFrom
	// cacheUploads are the results that hosts have announced to this leader's cache, but not sent.
	cacheUploads map[store.Key]bool
}

// lease protects a bundle from eviction between its upload and the job's submission.
type lease struct {
	until time.Time
	// after is the cluster's highest job number when the protection was last extended. If a job
	// with a higher number uses the bundle and finishes, the expected submission has happened, so
	// the protection ends early.
	after uint64
	// target is the controller that receives the upload. It is set only on the leader.
	target string
	// forwarder replicates a large upload while it arrives. It is set only on the leader, and only
	// if the leader receives the upload itself.
	forwarder *forwarder
	// hosts tracks the objects that GPU hosts upload in place of the client. It is set only on the
	// leader.
	hosts hostWait
}

// need describes a bundle that this controller should store, because a job or service uses the
// bundle or because it contains a finished job's unexpired results. job is one of the jobs that
// refer to the bundle.
type need struct {
	key       store.Key
	job       uint64
	results   bool          // the bundle contains the job's results
	serves    *model.Serves // the job's service, which can outlive the job
	outputs   bool          // the bundle includes earlier results that its owner has downloaded
	cacheOnly bool          // stored only to speed up a later upload; see bundleCache
	value     value
	optional  bool      // can be evicted although a job uses it; see fsm.NeededBundle.Spare
	since     time.Time // start of the results' retention period; unset if value is inUse
}

// New returns a Keeper. It serves requests immediately, but background repair and eviction require
// Run.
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

// SetLimit changes the limit on the total size of bundles. Bundles that unfinished jobs or services
// use, and results that no host has, are retained even if they exceed it.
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
	keys, optional, err := k.readProtected(ctx)
	for _, key := range optional {
		keys[key] = true
	}
	return keys, err
}

// readProtected returns the bundles that must not simply be deleted. keys is true for last copies,
// and for bundles that jobs use or that a recent upload has reserved. optional lists the bundles
// that can be deleted after a results.evict command. readProtected reads the up-to-date cluster
// state, because the local copy on a restarted or lagging controller lacks jobs.
func (k *Keeper) readProtected(ctx context.Context) (keys map[store.Key]bool, optional []store.Key, err error) {
	keys = map[store.Key]bool{}
	// Read the temporary protections (k.leases) before the cluster state. If one of them ends
	// because a job now refers to the bundle, the later read is certain to include that job.
	k.mu.Lock()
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
	for _, n := range needsOf(table) {
		if n.optional {
			optional = append(optional, n.key)
		} else {
			keys[n.key] = true
		}
	}
	for _, n := range k.retainedOf(table, nil) {
		if n.value == lastCopy {
			keys[n.key] = true
		}
	}
	return keys, slices.DeleteFunc(optional, func(key store.Key) bool { return keys[key] }), nil
}

// renew protects a bundle from eviction for another leaseTime. after is the cluster's highest job
// number, or 0 if unknown. The caller must then call the store's Touch or Begin, to stop a
// concurrent eviction that has already decided that the bundle is unprotected.
func (k *Keeper) renew(key store.Key, after uint64) {
	k.mu.Lock()
	defer k.mu.Unlock()
	l := k.leases[key]
	l.until, l.after = time.Now().Add(leaseTime), max(l.after, after)
	k.leases[key] = l
}

// endLeases ends the temporary eviction protection of the bundles for which over returns true.
func (k *Keeper) endLeases(over func(store.Key, lease) bool) {
	k.mu.Lock()
	defer k.mu.Unlock()
	maps.DeleteFunc(k.leases, over)
}

// Applied updates which bundles are protected from eviction after a Raft log entry. It runs on the
// state machine's goroutine, and must not block.
func (k *Keeper) Applied(events []command.Event) {
	var done *model.Job
	for _, e := range slices.Backward(events) {
		if e.Kind == command.EventResults {
			k.recorded(k.c.Table().Job(e.Job))
		}
		if e.Kind == command.EventService { // a changed or deleted service may no longer need its bundle
			k.changed.Store(true)
		}
		if e.Kind != command.EventJobQueued && e.Kind != command.EventJobPlaced && e.Kind != command.EventJobEnded {
			continue
		}
		j := k.c.Table().Job(e.Job)
		if j == nil || !j.HasDirectory() {
			continue
		}
		k.changed.Store(true)
		if j.Bundle == nil {
			continue
		}
		// The jobs of an array share one bundle, so it is enough to check the finished job with the
		// highest number against the bundle's temporary protection (see lease.after).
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

// Restored schedules a refresh of the list of bundles that jobs use. Call it after the cluster
// state is replaced.
func (k *Keeper) Restored() { k.changed.Store(true) }

// Usage returns the bundles' disk usage, or false if the store is not open yet.
func (k *Keeper) Usage() (store.Usage, bool) {
	if s := k.store.Load(); s != nil {
		return s.Usage(), true
	}
	return store.Usage{}, false
}

// keyOf returns a bundle's store key. owner is a model.OwnerKey, which determines the directory.
func keyOf(owner string, id bundle.Sum) store.Key {
	if parsed, err := store.ParseOwner(owner); err == nil {
		return store.Key{Owner: parsed, ID: id}
	}
	return store.Key{Owner: store.OwnerOf(owner), ID: id}
}

func needsOf(table Table) (list []need) {
	for _, b := range table.NeededBundles() {
		if id, err := bundle.ParseSum(b.ID); err == nil { // the lease table has validated the ID
			outputs := !b.Results && b.Job.Serves == nil && b.Job.Mirror != nil && b.Job.Mirror.Outputs
			list = append(list, need{key: keyOf(b.Owner, id), job: b.Job.Number, results: b.Results, outputs: outputs, optional: b.Spare, serves: b.Job.Serves})
		}
	}
	return list
}
