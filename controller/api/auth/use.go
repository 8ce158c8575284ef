package auth

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"rcd/fsm"
	"rcd/fsm/command"
	"rcd/model"
)

// Use tracks the tokens whose last-used day needs updating: they have authenticated a request on
// this controller, but the cluster state does not yet say that they were used today.
type Use struct {
	turn chan struct{} // a lock that can be abandoned when a context ends; see Turn

	mu      sync.Mutex // guards pending
	pending map[uint64]bool
}

// UseOf returns the tracker in which the given Access notes the tokens that it accepts.
func UseOf(a *Access) *Use { return a.use }

// Day converts a time to days since the Unix epoch, the unit of model.Token.UsedDay.
func Day(at time.Time) int64 { return at.Unix() / (24 * 60 * 60) }

func (u *Use) note(view *fsm.View, t *model.Token) {
	if t.Uses == 0 && t.UsedDay != Day(time.Now()) && view.FeatureLevel() >= command.LevelSignIn {
		u.mu.Lock()
		defer u.mu.Unlock()
		u.pending[t.Number] = true
	}
}

// Pending returns the tokens whose last-used day still has to be written to the cluster state, as a
// sorted list of model.Token.Number.
func (u *Use) Pending() []uint64 {
	u.mu.Lock()
	defer u.mu.Unlock()
	return slices.Sorted(maps.Keys(u.pending))
}

// Forget removes tokens from Pending.
func (u *Use) Forget(tokens []uint64) {
	u.mu.Lock()
	defer u.mu.Unlock()
	for _, number := range tokens {
		delete(u.pending, number)
	}
}

// Turn acquires a lock that lets only one goroutine at a time write last-used days to the cluster
// state. Call done to release the lock. Turn fails only if ctx ends first.
func (u *Use) Turn(ctx context.Context) (done func(), err error) {
	select {
	case u.turn <- struct{}{}:
		return func() { <-u.turn }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
