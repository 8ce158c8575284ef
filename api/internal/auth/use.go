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

// Use collects the tokens that have authenticated a request, but whose last-used day in the cluster
// state is not yet today.
type Use struct {
	turn chan struct{} // see Turn

	mu      sync.Mutex // guards pending
	pending map[uint64]bool
}

// UseOf returns the set of recently accepted tokens that a keeps.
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

// Pending returns the sorted numbers of the tokens whose use still has to be recorded.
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

// Turn waits until no other caller is recording token use. Call done to let the next one proceed.
func (u *Use) Turn(ctx context.Context) (done func(), err error) {
	select {
	case u.turn <- struct{}{}:
		return func() { <-u.turn }, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}
