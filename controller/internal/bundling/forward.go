package bundling

import (
	"context"
	"os"
	"slices"
	"sync"
	"time"

	"rcd/internal/bundle"
	"rcd/internal/bundle/store"
	"rcd/internal/progress"
)

// forwardWithin limits the time in which an object does not move. Objects that share a slow link pause for seconds.
const forwardWithin = fetchWithin / 2

// forwarder sends the objects of an upload to as many voters as complete a majority, while the upload continues.
// They form a chain: each gets the objects from the one before it, so that no link carries an object twice.
//
// It reads the objects from the disk, so the upload never waits for a voter, and a slow one costs no memory.
// Nothing depends on its success: in StoreBundle, each voter fetches what it still lacks. It also ends when
// the lease of the bundle no longer names it.
type forwarder struct {
	k      *Keeper
	key    store.Key
	upload []bundle.Sum // what this controller lacked at the start

	begun     time.Time
	delivered chan struct{} // receives when a sender ends; capacity 1

	aborted context.Context // ends the transfers in progress
	abort   context.CancelFunc

	mu         sync.Mutex // guards the fields below, and those of the recipients
	awaited    sums       // of upload
	arrived    []bundle.Sum
	recipients []*recipient
	standby    []response[[]bundle.Sum] // voters that replace a failed recipient
	stopped    bool
}

type sums map[bundle.Sum]bool

func sumsOf(list []bundle.Sum) sums {
	set := make(sums, len(list))
	for _, sum := range list {
		set[sum] = true
	}
	return set
}

// recipient is a voter that gets the objects of an upload.
type recipient struct {
	node    string
	lacks   sums
	next    int // index in forwarder.arrived
	senders int // goroutines
	failed  bool
	direct  bool // this controller sends to it, because a copy has failed, or the voter before it has half the upload's pace
}

// newForwarder returns a forwarder for an upload. begun are the responses of all voters to begin. The first ones to
// respond are the recipients, because they are probably near and healthy.
func (k *Keeper) newForwarder(key store.Key, upload []bundle.Sum, begun []response[[]bundle.Sum]) *forwarder {
	f := &forwarder{k: k, key: key, upload: upload, awaited: sumsOf(upload), begun: time.Now(), delivered: make(chan struct{}, 1)}
	f.aborted, f.abort = context.WithCancel(context.Background())
	var last []response[[]bundle.Sum]
	for _, r := range begun {
		switch {
		case r.node == k.config.NodeID || isRefusal(r.err):
		case k.c.IsTieBreaker(r.node):
			last = append(last, r)
		default:
			f.standby = append(f.standby, r)
		}
	}
	f.standby = append(f.standby, last...)
	for range min(majority(len(begun))-1, len(f.standby)) {
		f.recipients = append(f.recipients, f.nextRecipient())
	}
	return f
}

// nextRecipient removes the first voter from standby.
func (f *forwarder) nextRecipient() *recipient {
	begun := f.standby[0]
	f.standby = f.standby[1:]
	if begun.err != nil { // it has not responded yet
		begun.value = f.upload
	}
	return &recipient{node: begun.node, lacks: sumsOf(begun.value)}
}

// add sends an object that this controller has stored, unless that is a repetition. It does not block.
func (f *forwarder) add(sum bundle.Sum) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.awaited[sum] {
		return
	}
	delete(f.awaited, sum)
	f.arrived = append(f.arrived, sum)
	f.wake()
}

// wake starts the transfers that have become possible. It needs mu.
func (f *forwarder) wake() {
	for _, r := range f.recipients {
		f.startSenders(r)
	}
}

// behind returns how many objects of the upload the end of the chain lacks; 0: there is no chain.
func (f *forwarder) behind() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.stopped || len(f.recipients) < 2 {
		return 0
	}
	most := 0
	for _, r := range f.recipients {
		most = max(most, len(f.arrived)-r.next+r.senders)
	}
	return most
}

// await gives the chain a moment after the upload, because fetches of all voters would share the leader's link. It
// returns the number of objects that are still worth waiting for: 0 if the chain has less than half the upload's pace.
func (f *forwarder) await(ctx context.Context) (left int) {
	before := f.behind()
	ctx, cancel := context.WithTimeout(ctx, min(time.Since(f.begun)*2*pullWorkers/time.Duration(len(f.upload)), storeWait))
	defer cancel()
	for left = before; left > 0 && left <= len(f.upload)/2 && ctx.Err() == nil; left = f.behind() {
		select {
		case <-f.delivered:
		case <-ctx.Done():
		}
	}
	if before-left < pullWorkers {
		return 0
	}
	return left
}

// stop starts no further transfer. It reports whether the recipients are about to have the whole bundle, but only
// at its first call. If not, it aborts the transfers, which the voters' fetches would repeat.
func (f *forwarder) stop() (nearlyDone bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	isBehind := func(r *recipient) bool { return len(r.lacks) > min(2*pullWorkers, len(f.upload)/2) }
	nearlyDone = !f.stopped && len(f.recipients) >= majority(len(f.k.c.Voters()))-1 && !slices.ContainsFunc(f.recipients, isBehind)
	f.stopped = true
	if !nearlyDone {
		f.abort()
	}
	return nearlyDone
}

// startSenders needs mu.
func (f *forwarder) startSenders(r *recipient) {
	for range min(pullWorkers-r.senders, len(f.arrived)-r.next) {
		r.senders++
		f.k.c.Spawn(func(ctx context.Context) {
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			defer context.AfterFunc(f.aborted, cancel)()
			for sum, from, ok := f.take(r); ok; sum, from, ok = f.take(r) {
				f.record(r, sum, f.deliver(ctx, r, sum, from))
			}
		})
	}
}

// take returns the next object for a recipient, and the voter that has it; "": this controller. Without an
// object, the caller no longer counts as a sender.
func (f *forwarder) take(r *recipient) (sum bundle.Sum, from string, ok bool) {
	isCurrent := f.k.forwarderOf(f.key) == f
	f.mu.Lock()
	defer f.mu.Unlock()
	source := &recipient{}
	if i := slices.Index(f.recipients, r); i > 0 && !r.direct {
		before := f.recipients[i-1]
		if r.direct = len(f.arrived)-before.next > max(2*pullWorkers, before.next); !r.direct {
			source = before
		}
	}
	for isCurrent && !f.stopped && !r.failed && r.next < len(f.arrived) && !source.lacks[f.arrived[r.next]] {
		sum = f.arrived[r.next]
		r.next++
		if r.lacks[sum] {
			return sum, source.node, true
		}
	}
	r.senders--
	select {
	case f.delivered <- struct{}{}:
	default:
	}
	return sum, "", false
}

// deliver gives a recipient an object. One that is older than 0.7.0, or cannot reach the other voter, cannot copy it.
func (f *forwarder) deliver(ctx context.Context, r *recipient, sum bundle.Sum, from string) error {
	if from != "" {
		ctx, cancel := progress.WithTimeout(ctx, forwardWithin)
		defer cancel()
		if f.k.member(r.node).copy(ctx, f.key, sum, from) == nil {
			return nil
		}
		f.mu.Lock()
		r.direct = true
		f.mu.Unlock()
	}
	return f.send(ctx, r.node, sum)
}

func (f *forwarder) send(ctx context.Context, node string, sum bundle.Sum) error {
	if err := f.k.forwards.Acquire(ctx, 1); err != nil {
		return err
	}
	defer f.k.forwards.Release(1)
	// Unlike Get, this does not hash again what has just been checked. The recipient rejects a damaged object.
	path, err := f.k.store.Load().Path(f.key, sum)
	if err != nil {
		return err
	}
	object, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	ctx, cancel := progress.WithTimeout(ctx, forwardWithin)
	defer cancel()
	return f.k.member(node).put(ctx, f.key, sum, object)
}

// record notes the result of a transfer, and replaces its recipient after an error.
func (f *forwarder) record(r *recipient, sum bundle.Sum, err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	defer f.wake()
	if err == nil {
		delete(r.lacks, sum)
		return
	}
	if r.failed || f.stopped {
		return
	}
	r.failed = true
	f.k.config.Logger.Debug("upload not forwarded", "bundle", f.key.ID, "node", r.node, "err", err)
	f.recipients = slices.DeleteFunc(f.recipients, func(other *recipient) bool { return other == r })
	if len(f.standby) > 0 {
		f.recipients = append(f.recipients, f.nextRecipient())
	}
}
