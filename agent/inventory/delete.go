package inventory

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"time"

	"rcd/internal/files/volumedir"
	"rcd/wire"
)

// failureKept is how long the error of a failed deletion is kept for the client to collect. It can
// be short, because a waiting client repeats its request immediately.
const failureKept = 30 * time.Second

// deletion is a running deletion, or a failed one that no request has reported.
type deletion struct {
	done chan struct{}
	err  error // valid after done
}

// Delete deletes a directory in an account. A long deletion continues after Delete has returned
// wire.DeletionRunning, and another call waits for the same deletion.
func (inv *Inventory) Delete(ctx context.Context, account Account, s volumedir.Stored) wire.VolumeDeletion {
	ctx, cancel := context.WithTimeout(ctx, respondWithin)
	defer cancel()
	home, err := call(ctx, inv, account, func(home Home) (*Home, error) {
		chosen, err := ownerOf(home, s).IsChosen(s)
		if chosen {
			err = fmt.Errorf("%q was added with --dir, so rc does not delete it; use rm in a job or on the host", s.Dir)
		}
		return &home, err
	})
	if err == nil && home == nil {
		err = fs.ErrNotExist
	}
	refused := err != nil
	if err == nil {
		d, forget := inv.startDeletion(account.Name, *home, s)
		select {
		case <-d.done:
			forget()
			err, refused = d.err, volumedir.IsRefusal(d.err)
		case <-ctx.Done():
			return wire.VolumeDeletion{State: wire.DeletionRunning}
		}
	}
	switch {
	case err == nil:
		return wire.VolumeDeletion{State: wire.DeletionDone}
	case errors.Is(err, fs.ErrNotExist):
		return wire.VolumeDeletion{State: wire.DeletionNothing}
	}
	return wire.VolumeDeletion{State: wire.DeletionFailed, Message: describe(account, err), Refused: refused}
}

// startDeletion returns the deletion of a directory, which it starts if there is none. After
// forget, the next call starts a new one.
func (inv *Inventory) startDeletion(account string, home Home, s volumedir.Stored) (d *deletion, forget func()) {
	state := inv.stateOf(account)
	forget = func() {
		inv.mu.Lock()
		defer inv.mu.Unlock()
		if state.deletions[s.Dir] == d {
			delete(state.deletions, s.Dir)
			delete(state.sizes, s.Dir)
		}
	}
	inv.mu.Lock()
	defer inv.mu.Unlock()
	if d = state.deletions[s.Dir]; d != nil {
		return d, forget
	}
	d = &deletion{done: make(chan struct{})}
	state.deletions[s.Dir] = d
	go func() {
		defer close(d.done)
		d.err = home.User.Do(func() error { return inv.remove(ownerOf(home, s), inv.ctx, s) })
		if d.err == nil || errors.Is(d.err, fs.ErrNotExist) {
			forget()
			return
		}
		inv.log.Warn("failed to delete a volume", "account", account, "dir", s.Dir, "err", d.err)
		time.AfterFunc(failureKept, forget)
	}()
	return d, forget
}
