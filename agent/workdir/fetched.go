package workdir

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"sync"
	"time"

	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/resultlist"
	"rcd/model"
	"rcd/wire"
)

// A receipt allows cleanup to delete a directory, which may hold the only copy of a result. The
// host therefore accepts a receipt only if its digest matches the directory's current files.

// receiptRetry is the delay before a receipt is applied again. Each try lists the directory.
const receiptRetry = 30 * time.Second

// errUnmarked means that the origin could not be written, usually because the disk is full.
var errUnmarked = errors.New("cannot mark the directory as fetched")

// Receipts applies receipts to directories, and retries those that fail. It keeps them only in
// memory, because the leader repeats them to a restarted agent. It is safe for concurrent use.
type Receipts struct {
	dirs  *Dirs
	added chan struct{} // capacity 1

	mu      sync.Mutex              // guards pending
	pending map[uint64]wire.Receipt // the newest for each directory
}

// NewReceipts returns an empty queue of receipts for d. The caller must call Run.
func NewReceipts(d *Dirs) *Receipts {
	return &Receipts{dirs: d, added: make(chan struct{}, 1), pending: map[uint64]wire.Receipt{}}
}

// Add queues a receipt. It never blocks.
func (r *Receipts) Add(receipt wire.Receipt) {
	r.mu.Lock()
	r.pending[receipt.Directory] = receipt
	r.mu.Unlock()
	select {
	case r.added <- struct{}{}:
	default:
	}
}

// Run applies the queued receipts until ctx ends.
func (r *Receipts) Run(ctx context.Context) {
	for {
		var retry <-chan time.Time
		if !r.applyPending(ctx) {
			retry = time.After(receiptRetry)
		}
		select {
		case <-r.added:
		case <-retry:
		case <-ctx.Done():
			return
		}
	}
}

// applyPending tries each queued receipt once, and reports whether none needs another try.
func (r *Receipts) applyPending(ctx context.Context) (done bool) {
	r.mu.Lock()
	batch := maps.Clone(r.pending)
	r.mu.Unlock()
	done = true
	for number, receipt := range batch {
		if ctx.Err() != nil {
			return false
		}
		if err := r.dirs.applyReceipt(ctx, receipt); err != nil {
			r.dirs.Log.Debug("failed to record a download; trying again", "job", number, "err", err)
			done = false
			continue
		}
		r.mu.Lock()
		if r.pending[number] == receipt {
			delete(r.pending, number)
		}
		r.mu.Unlock()
	}
	return done
}

// MarkFetched applies a receipt that the lease table does not record, without retries. It lists the
// directory, which can take a long time.
func (d *Dirs) MarkFetched(ctx context.Context, order wire.FetchedOrder) {
	d.marking.Lock()
	defer d.marking.Unlock()
	if err := d.applyReceipt(ctx, wire.Receipt{Directory: order.Directory, Owner: order.Owner, Digest: order.Digest}); err != nil {
		d.Log.Warn("failed to record a download, so the results stay until they are fetched again", "job", order.Directory, "err", err)
	}
}

// applyReceipt marks a directory as fetched if the receipt covers everything that the job wrote, or
// all files in its --results paths. It returns an error only if another try may succeed.
func (d *Dirs) applyReceipt(ctx context.Context, receipt wire.Receipt) error {
	dir, err := d.find(Attempt{Cluster: d.Table().Cluster, Number: receipt.Directory, Owner: receipt.Owner})
	if err != nil {
		return nil // deleted, or another owner's
	}
	listed := readOrigin(dir)
	// The digest misses a change that preserves a file's size and time, so a receipt counts only once.
	repeated := receipt.Serial != 0 && receipt.Serial == listed.Receipt
	if repeated || listed == (origin{}) {
		return nil
	}
	stamps, err := d.stampsWithDigest(ctx, dir, &listed, receipt.Digest)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, fs.ErrPermission) {
		return nil // the owner cannot have listed it either
	} else if err != nil {
		return err
	}
	var marked origin
	d.updateOrigin(receipt.Directory, func(o *origin) {
		if *o == (origin{}) || o.Run != listed.Run {
			return
		}
		if stamps != "" {
			o.Fetched = stamps
		}
		if receipt.Serial != 0 {
			o.Receipt = receipt.Serial
		}
		marked = *o
	})
	d.forget(dir)
	d.counter.forget(receipt.Directory)
	d.released.Store(time.Now().UnixNano())
	if now := readOrigin(dir); now.Fetched != marked.Fetched || now.Receipt != marked.Receipt {
		return errUnmarked
	}
	return nil
}

// stampsWithDigest returns the Version.Stamps of the files in dir that have the given digest, or ""
// if they are neither everything that the job wrote nor the files in its --results paths.
func (d *Dirs) stampsWithDigest(ctx context.Context, dir string, o *origin, want string) (string, error) {
	stamps, digest, err := d.digestOf(ctx, dir, o.allWork())
	// An earlier download of everything is not undone by one of the --results paths.
	if err == nil && (digest == want || stamps == o.Fetched) {
		return stamps, nil
	}
	if paths := o.resultPaths(); len(paths) > 0 { // even after an error, which the other files may cause
		stamps, digest, err = d.digestOf(ctx, dir, Selection{Paths: paths})
	}
	if err != nil || digest != want {
		return "", err
	}
	return stamps, nil
}

// digestOf returns the Version.Stamps and the receipt digest of a selection of dir's results.
func (d *Dirs) digestOf(ctx context.Context, dir string, s Selection) (stamps, digest string, err error) {
	var sum resultlist.Digest
	stamps, err = hashStamps(mapFiles(d.results(ctx, dir, s), func(f *file) error {
		if f.Type != bundle.Dir {
			sum = sum.With(string(f.Path), f.Size, f.Modified)
		}
		return nil
	}))
	return stamps, sum.String(), err
}

// allWork selects everything that the job wrote, including files outside of --results.
func (o *origin) allWork() Selection { return Selection{Paths: o.resultPaths(), Part: model.PartAll} }
