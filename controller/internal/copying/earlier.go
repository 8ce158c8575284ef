package copying

import (
	"context"
	"errors"
	"math"
	"slices"

	"rcd/api"
	"rcd/controller/copies"
	"rcd/internal/defect"
	"rcd/internal/progress"
	"rcd/model"
	"rcd/relay"
	"rcd/scheduler"
)

// A controller that has missed an earlier attempt of a job gets its output from the copies of the others, which
// are not complete yet. The leader can also read it from the hosts of the last model.MaxAttempts attempts.

// errEnough ends the reading of a copy at a gap, at its end, or at the last wanted offset.
var errEnough = errors.New("end of the wanted output in the copy")

// ReadEarlier passes the output of earlier attempts from offset from up to offset to from other
// controllers and from hosts to sink, and returns the next offset. It passes only data, and stops where no source that
// responds has more. Errors of the sink end it, too.
func (k *Copier) ReadEarlier(ctx context.Context, row *model.Job, from, to int64, sink relay.Sink) (next int64) {
	if row.Attempt == 0 || defect.Earlier {
		return from
	}
	peers, leader := k.c.Members(), k.c.Leader().ID
	if i := slices.Index(peers, leader); i > 0 { // it is known to be up
		peers = slices.Concat(peers[i:], peers[:i])
	}
	next = from
	for _, peer := range peers {
		if peer != k.node && next < to {
			next = readPart(ctx, next, to, sink, func(ctx context.Context) (relay.Conn, error) {
				key := Key(row)
				return k.c.OpenCopy(ctx, peer, api.CopyRequest{Job: key.Job, Lease: key.Lease, Offset: next})
			})
		}
	}
	for _, a := range row.Earlier {
		// The spool of a lost attempt can have more bytes than the job has continued from.
		if a.ExitCode == nil || len(a.Devices) == 0 || next >= to {
			continue
		}
		if host, _ := model.SplitDeviceID(a.Devices[0]); k.c.Leader().Self && k.c.Attached(host) && k.servesAttempts(a.Devices[0]) {
			next = readPart(ctx, next, to, sink, func(ctx context.Context) (relay.Conn, error) {
				return k.c.OpenAttempt(ctx, row, host, a.Number, next)
			})
		}
	}
	return next
}

// servesAttempts reports whether the host of a device supports wire.StreamOpen.Attempt, which has the same
// protocol as results.
func (k *Copier) servesAttempts(device string) bool {
	d := k.c.View().Device(device)
	return d != nil && scheduler.Supports(d, &model.JobSpec{Results: []string{"."}})
}

// readPart is ReadEarlier for one source.
func readPart(ctx context.Context, from, to int64, sink relay.Sink, open func(context.Context) (relay.Conn, error)) (next int64) {
	dialing, cancel := progress.WithTimeout(ctx, DialWithin)
	conn, err := open(dialing)
	cancel()
	if err != nil {
		return from
	}
	next = from
	_, _, _ = relay.Receive(ctx, conn, from, relay.SinkFunc(func(ctx context.Context, record relay.Record) error {
		data, isData := record.(relay.Data)
		if !isData || next >= to {
			return errEnough
		}
		data.Bytes = data.Bytes[:min(int64(len(data.Bytes)), to-next)]
		if err := sink.Take(ctx, data); err != nil {
			return err
		}
		next += int64(len(data.Bytes))
		return nil
	}))
	return next
}

// EarlierEnd returns the offset up to which ReadEarlier can read if the host of a job has not reported where
// its attempt begins. Without a host there is no limit: a lost attempt has output of an unknown length.
func EarlierEnd(row *model.Job) int64 {
	if row.Host == "" {
		return math.MaxInt64
	}
	return int64(row.OutputStart)
}

// needsEarlier is needsCopy for a job without a host: it is queued, or has ended in the queue.
func needsEarlier(store *copies.Store, row *model.Job) bool {
	if row.Attempt == 0 {
		return false
	}
	if row.State.Terminal() {
		store.Ended(row.Number, row.FinishedAtMS)
	}
	state, held := store.State(row.Number)
	if state.Length >= int64(row.OutputStart) {
		return false
	}
	return held || !row.State.Terminal() || store.Fits(row.FinishedAtMS, int64(row.OutputStart))
}

// fetchEarlier is fetch for a job without a host.
func (k *Copier) fetchEarlier(ctx context.Context, store *copies.Store, row *model.Job) (progress bool, err error) {
	// The copy keeps its lease, so that the next attempt continues it. A new one gets the lowest.
	state, _ := store.State(row.Number)
	if state.Damaged {
		return false, copies.ErrDamaged // it may be the only one
	}
	w, err := store.Begin(copies.Key{Job: row.Number, Lease: state.Lease})
	if err != nil {
		return false, err
	}
	defer w.Close()
	from := w.Length()
	return k.ReadEarlier(ctx, row, from, EarlierEnd(row), k.paced(w)) > from, nil
}

// takeGap writes a gap of the host or the leader, except for the part that other controllers have.
func (k *Copier) takeGap(ctx context.Context, w *copies.Writing, row *model.Job, gap relay.Gap) error {
	gap.From = k.ReadEarlier(ctx, row, gap.From, gap.To, k.paced(w))
	if gap.From == gap.To || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return w.Take(ctx, gap)
}

// paced returns a sink that writes to a copy at up to copyRate.
func (k *Copier) paced(w *copies.Writing) relay.Sink {
	return relay.SinkFunc(func(ctx context.Context, record relay.Record) error {
		data, _ := record.(relay.Data)
		if err := k.pace.wait(ctx, len(data.Bytes)); err != nil {
			return err
		}
		return w.Take(ctx, record)
	})
}
