package bundling

import (
	"context"
	"errors"
	"time"

	"rcd/internal/bundle"
	"rcd/internal/bundle/store"
	"rcd/internal/progress"
)

// member is a controller, as the steps of the leader and of repairs see it. Errors wrap those of package
// store, or bundle.ErrInvalid. After others, the controller has not responded.
type member interface {
	// begin is store.Store.Begin, and starts a lease.
	begin(ctx context.Context, key store.Key, manifest []byte, o terms) ([]bundle.Sum, error)
	put(ctx context.Context, key store.Key, sum bundle.Sum, object []byte) error
	// copy is put for an object that the controller gets from another one.
	copy(ctx context.Context, key store.Key, sum bundle.Sum, from string) error
	// get returns store.ErrMissing unless the controller has the object, or knows that it is not listed.
	get(ctx context.Context, key store.Key, sum bundle.Sum) ([]byte, error)
	// keep renews the lease of a bundle, and reports whether that is on the disk.
	keep(ctx context.Context, key store.Key, o terms) (keepState, error)
	// cache starts to fetch a bundle into free room, and does not wait for that.
	cache(ctx context.Context, key store.Key, from string) error
	// count returns how much the controller has of each bundle, without reading its disk.
	count(ctx context.Context, keys []store.Key) ([]holding, error)
	// purge deletes the bundles of an owner that are not in use, except some.
	purge(ctx context.Context, owner store.Owner, keep []store.Key) error
	// plan is store.Store.Plan with the last copies as candidates.
	plan(ctx context.Context, key store.Key, manifest []byte, o terms) ([]store.Key, error)
}

// terms are the parameters of begin and keep.
type terms struct {
	after uint64 // the last job of the leader
	share int64  // for begin; 0: no limit
	from  string // for keep: fetch what is missing, first from this controller, and wait up to storeWait
	// unhurried, for keep: a majority has nearly everything, so leave most of the link to the host of the job.
	unhurried bool
	// noLease is for keep.
	noLease bool
	// optional, for begin: evict only demoted bundles.
	optional bool
}

// keepState is how much of a bundle a controller has.
type keepState struct {
	Stored bool  `json:"stored"` // all of it survives a power cut
	Have   int64 `json:"have"`   // as in store.State, like the next two
	Total  int64 `json:"total"`
	Bytes  int64 `json:"bytes"`
}

// holding is how much of a bundle a controller has. The values are part of the protocol.
type holding byte

const (
	holdsNothing holding = iota
	holdsPart
	holdsAll
	holdsNoRoom // see Keeper.declined
)

// storeWait is how long keep waits for a bundle that is being fetched.
const storeWait = 2 * time.Second

func (k *Keeper) member(node string) member {
	if node == k.config.NodeID {
		return local{k}
	}
	return remote{k.c.Peer(node), &k.fetched}
}

// local is this controller.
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

// receive calls put, and renews the lease of the bundle.
func (l local) receive(ctx context.Context, key store.Key, put func(*store.Store) error) error {
	s, err := l.k.open(ctx)
	if err != nil {
		return err
	}
	if err := put(s); err != nil {
		return err
	}
	l.k.renew(key, 0)
	s.Touch(key) // a long upload is not abandoned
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
			p.workers.Store(pullWorkers) // also of a fetch that had begun without hurry
		}
		wait := time.NewTimer(storeWait)
		defer wait.Stop()
		select {
		case <-p.done:
			stored, err = p.err == nil, p.err
		case <-wait.C:
			if p.moved.Left(storeWait) > 0 {
				progress.Report(ctx) // Have counts only complete objects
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
	needed, last, err := l.k.readProtected(ctx)
	if err != nil {
		return nil, err
	}
	return s.Plan(key.Owner, manifest, o.share, needed, last)
}
