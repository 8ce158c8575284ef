package bundling

import (
	"context"
	"os"
	"slices"
	"sync"
	"time"

	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/store"
	"rcd/internal/net/progress"
)

// forwardWithin is how long a forwarded object may stall before the transfer fails. Pauses of a few
// seconds are normal when objects share a slow link.
const forwardWithin = fetchWithin / 2

// forwarder replicates an upload to a quorum while the upload is still in progress. The recipients
// form a chain in which each copies objects from its predecessor, so no link carries an object
// twice.
//
// Objects are read back from disk, so a slow voter neither blocks the upload nor consumes memory.
// Forwarding is only an optimization: during StoreBundle, each voter fetches whatever it still
// lacks. A forwarder stops sending once the bundle's entry in Keeper.leases no longer refers to it.
type forwarder struct {
	k      *Keeper
	key    store.Key
	upload []bundle.Sum // objects that this controller initially lacked

	begun     time.Time
	delivered chan struct{} // signaled when a sender exits; capacity 1

	aborted context.Context // canceled to abort running transfers
	abort   context.CancelFunc

	mu         sync.Mutex // guards the fields below, and those of the recipients
	awaited    sums       // objects in upload that have not arrived yet
	arrived    []bundle.Sum
	recipients []*recipient
	standby    []response[[]bundle.Sum] // spare voters, each with the objects that it lacks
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

// recipient is a voting controller to which an upload is being forwarded.
type recipient struct {
	node    string
	lacks   sums
	next    int // index in forwarder.arrived of the next object to send
	senders int // number of running sender goroutines
	failed  bool
	// direct makes this controller send the objects to the recipient, which otherwise fetches them
	// from the previous recipient (see forwarder). It is set if such a fetch fails, or if the
	// previous recipient falls below half the upload speed.
	direct bool
}

// newForwarder returns a forwarder for an upload. begun holds the objects that each voter reported
// missing, in the order of the responses. The fastest voters become the recipients, because they
// are probably nearby and healthy. Tie-breakers (controllers that vote but avoid leading) are
// chosen last. Voters that had no space are left out.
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

// nextRecipient takes the next spare voter from f.standby, which must not be empty, and returns it
// as a recipient of the upload.
func (f *forwarder) nextRecipient() *recipient {
	begun := f.standby[0]
	f.standby = f.standby[1:]
	if begun.err != nil { // no response yet, so assume that it lacks the whole upload
		begun.value = f.upload
	}
	return &recipient{node: begun.node, lacks: sumsOf(begun.value)}
}

// add queues a newly stored object for forwarding. It ignores duplicates and does not block.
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

// wake starts goroutines that send the queued objects to each recipient. The caller must hold f.mu.
func (f *forwarder) wake() {
	for _, r := range f.recipients {
		f.startSenders(r)
	}
}

// behind estimates how many of the objects uploaded so far have not reached the slowest recipient.
// It returns 0 if the forwarder has stopped, or if there are fewer than two recipients, so that
// none copies from another.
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

// await waits briefly, after the client has finished uploading, for the recipients to pass the
// remaining objects to each other. Otherwise every voter would fetch those objects from the leader
// and compete for its bandwidth. await returns the number of objects still to be forwarded, or 0 if
// forwarding runs at less than half the upload speed and is not worth waiting for.
func (f *forwarder) await(ctx context.Context) (left int) {
	before := f.behind()
	// Wait for the time that the client needed to upload 2*pullWorkers objects. If fewer than
	// pullWorkers objects are forwarded in that time, forwarding runs at less than half the upload
	// speed.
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

// stop prevents new transfers. The first call reports whether the recipients have nearly the whole
// bundle; later calls return false. When it returns false, stop also aborts running transfers,
// because the voters are about to fetch the same objects themselves.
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

// startSenders starts goroutines that deliver r's queued objects, so that at most pullWorkers run
// at once. The caller must hold f.mu.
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

// take returns the next object for r and the voter to copy it from, or "" if this controller must
// send it. If no object is ready, take decrements r.senders and the calling goroutine must exit.
func (f *forwarder) take(r *recipient) (sum bundle.Sum, from string, ok bool) {
	isCurrent := f.k.forwarderOf(f.key) == f
	f.mu.Lock()
	defer f.mu.Unlock()
	// Let r copy from the previous recipient, unless that recipient has fallen too far behind the
	// upload.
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

// deliver gets one object to r. If from is set, it first asks r to copy the object from that
// controller, which fails if r cannot reach the controller. If from
// is empty or the copy fails, deliver sends the object itself.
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
	// Read the file directly, because Get would rehash an object that was just verified. The
	// recipient rejects corrupt objects anyway.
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

// record notes whether an object was delivered to r. After an error, it stops forwarding to r and
// continues with a spare voter from f.standby, if there is one.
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
