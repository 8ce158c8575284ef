package bundling

import (
	"context"
	"errors"
	"time"

	"rcd/internal/files/bundle"
	"rcd/internal/files/bundle/store"
	"rcd/internal/net/progress"
)

// member is the interface to one controller's bundle store, local or remote. If the controller
// declines a request, the error wraps bundle.ErrInvalid or an error from package store. Callers
// treat any other error as if the controller had not responded.
type member interface {
	// begin starts an upload, temporarily protects the bundle from eviction, and returns the
	// checksums of the missing objects.
	begin(ctx context.Context, key store.Key, manifest []byte, o terms) ([]bundle.Sum, error)
	put(ctx context.Context, key store.Key, sum bundle.Sum, object []byte) error
	// copy is like put, but the controller downloads the object from the node named from.
	copy(ctx context.Context, key store.Key, sum bundle.Sum, from string) error
	// get returns an object. It fails with store.ErrNotListed if the manifest does not list the
	// object, and with store.ErrMissing if the object or its bundle is not stored.
	get(ctx context.Context, key store.Key, sum bundle.Sum) ([]byte, error)
	// keep extends a bundle's protection from eviction, and reports how much of it is on disk.
	keep(ctx context.Context, key store.Key, o terms) (keepState, error)
	// cache starts fetching a bundle in the background, in case a later submission contains the
	// same files. To make room, it evicts only other bundles that were fetched for that reason.
	cache(ctx context.Context, key store.Key, from string) error
	// count returns how much the controller has of each bundle, without reading its disk.
	count(ctx context.Context, keys []store.Key) ([]holding, error)
	// purge deletes an owner's bundles, except those in use or listed in keep.
	purge(ctx context.Context, owner store.Owner, keep []store.Key) error
	// plan returns the optional bundles to evict so that a bundle fits; see store.Store.Plan.
	plan(ctx context.Context, key store.Key, manifest []byte, o terms) ([]store.Key, error)
}

// terms holds the options for the begin, keep and plan methods of member.
type terms struct {
	after uint64 // the leader's latest job number; see lease.after
	share int64  // the owner's storage limit in bytes, or 0 for none
	// from, if set, is a controller's ID. The keep method then fetches missing objects, trying that
	// controller first, and waits up to storeWait for them.
	from string
	// unhurried makes the keep method fetch slowly, to leave bandwidth for the host that downloads
	// the bundle to run the job. It is set when a quorum already has nearly the whole bundle.
	unhurried bool
	// noLease makes the keep method check the bundle without extending its protection from
	// eviction.
	noLease bool
	// optional marks a best-effort upload. The begin method then makes room only by evicting
	// bundles that are first in line for eviction, such as superseded results; see
	// store.Store.Demote.
	optional bool
}

// keepState is a controller's progress in storing a bundle.
type keepState struct {
	Stored bool  `json:"stored"` // the bundle is complete and synced to disk
	Have   int64 `json:"have"`   // Have, Total and Bytes are as in store.State
	Total  int64 `json:"total"`
	Bytes  int64 `json:"bytes"`
}

// holding says whether a controller stores none, part or all of a bundle. The numeric values are
// part of the protocol.
type holding byte

const (
	holdsNothing holding = iota
	holdsPart
	holdsAll
	holdsNoRoom // the controller had no space for results that a host also stores
)

// storeWait is how long member.keep waits for a bundle's download before it reports partial
// progress.
const storeWait = 2 * time.Second

func (k *Keeper) member(node string) member {
	if node == k.config.NodeID {
		return local{k}
	}
	return remote{k.c.Peer(node), &k.fetched}
}

// local implements member for this controller's own store.
type local struct{ k *Keeper }

func (l local) begin(ctx context.Context, key store.Key, manifest []byte, o terms) ([]bundle.Sum, error) {
	s, err := l.k.open(ctx)
	if err != nil {
		return nil, err
	}
	defer s.Hold(key)()
	begin := s.Begin
	if o.optional {
		begin = s.BeginReplacing
	}
	refs, err := begin(ctx, key.Owner, manifest, o.share)
	if err != nil {
		return nil, err
	}
	l.k.renew(key, o.after)
	s.Touch(key)
	missing := make([]bundle.Sum, len(refs))
	for i, ref := range refs {
		missing[i] = ref.Sum
	}
	return missing, nil
}

func (l local) put(ctx context.Context, key store.Key, sum bundle.Sum, object []byte) error {
	return l.receive(ctx, key, func(s *store.Store) error { return s.Put(ctx, key, sum, object) })
}

// receive stores an object by calling put, and extends the bundle's protection from eviction.
func (l local) receive(ctx context.Context, key store.Key, put func(*store.Store) error) error {
	s, err := l.k.open(ctx)
	if err != nil {
		return err
	}
	if err := put(s); err != nil {
		return err
	}
	l.k.renew(key, 0)
	s.Touch(key) // so that a long upload is not mistaken for an abandoned one
	return nil
}

func (l local) copy(ctx context.Context, key store.Key, sum bundle.Sum, from string) error {
	if err := l.k.forwards.Acquire(ctx, 1); err != nil {
		return err
	}
	defer l.k.forwards.Release(1)
	object, err := l.k.member(from).get(ctx, key, sum)
	if err != nil {
		return err
	}
	return l.receive(ctx, key, func(s *store.Store) error { return s.PutChecked(ctx, key, sum, object) })
}

func (l local) get(ctx context.Context, key store.Key, sum bundle.Sum) ([]byte, error) {
	s, err := l.k.open(ctx)
	if err != nil {
		return nil, err
	}
	object, err := s.Get(key, sum)
	if errors.Is(err, store.ErrUnknown) {
		return nil, store.ErrMissing
	}
	return object, err
}

func (l local) keep(ctx context.Context, key store.Key, o terms) (keepState, error) {
	s, err := l.k.open(ctx)
	if err != nil {
		return keepState{}, err
	}
	if _, known := s.State(key); !known && o.from == "" {
		return keepState{}, nil
	}
	if !o.noLease {
		l.k.renew(key, o.after)
	}
	s.Touch(key)
	stored := false
	if o.from == "" {
		if err = s.Check(ctx, key); err == nil {
			err = s.Sync(key)
		}
		stored = err == nil
	} else {
		p := l.k.startPull(s, need{key: key}, o.from, 1)
		if !o.unhurried {
			p.workers.Store(pullWorkers) // also speeds up a slow download that was already running
		}
		wait := time.NewTimer(storeWait)
		defer wait.Stop()
		select {
		case <-p.done:
			stored, err = p.err == nil, p.err
		case <-wait.C:
			if p.moved.Left(storeWait) > 0 {
				// Data is still arriving, so tell the caller. The returned keepState.Have may not
				// show that, because it counts only complete objects.
				progress.Report(ctx)
			}
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	if err != nil && !errors.Is(err, store.ErrMissing) {
		return keepState{}, err
	}
	state, known := s.State(key)
	return keepState{Stored: stored && known && len(state.Missing) == 0, Have: state.Have, Total: state.Total, Bytes: state.Bytes}, nil
}

func (l local) count(ctx context.Context, keys []store.Key) ([]holding, error) {
	s, err := l.k.open(ctx)
	if err != nil {
		return nil, err
	}
	held := make([]holding, len(keys))
	for i, key := range keys {
		if s.Complete(key) {
			held[i] = holdsAll
		} else if l.k.whyDeclined(key) != nil {
			held[i] = holdsNoRoom
		} else if _, known := s.State(key); known {
			held[i] = holdsPart
		}
	}
	return held, nil
}

func (l local) plan(ctx context.Context, key store.Key, manifest []byte, o terms) ([]store.Key, error) {
	s, err := l.k.open(ctx)
	if err != nil {
		return nil, err
	}
	needed, optional, err := l.k.readProtected(ctx)
	if err != nil {
		return nil, err
	}
	return s.Plan(key.Owner, manifest, o.share, needed, optional)
}
