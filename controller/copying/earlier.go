package copying

import (
	"context"
	"errors"
	"math"
	"slices"

	"rcd/controller/api/peer"
	"rcd/controller/copies"
	"rcd/internal/defect"
	"rcd/internal/net/progress"
	"rcd/model"
	"rcd/relay"
	"rcd/scheduler"
)

// A requeued job runs several times, and each run is called an attempt. A controller that missed an
// earlier attempt reads that attempt's logs from the other controllers' partial copies. The leader
// can also read them from the hosts that ran the last model.MaxAttempts attempts.

// errEnough makes readPart stop receiving logs. That happens at a missing byte range, at the end of
// the sender's data, or at the last requested offset.
var errEnough = errors.New("end of the wanted output in the copy")

// ReadEarlier reads the logs of a job's earlier attempts in the byte range [from, to) from other
// controllers and hosts, and returns the first offset that it did not read. It passes only data
// records to sink. It stops early if no reachable source has more, or if sink fails.
func (k *Copier) ReadEarlier(ctx context.Context, row *model.Job, from, to int64, sink relay.Sink) (next int64) {
	if row.Attempt == 0 || defect.Earlier {
		return from
	}
	peers, leader := k.c.Members(), k.c.Leader().ID
	if i := slices.Index(peers, leader); i > 0 { // try the leader first, because it is known to be up
		peers = slices.Concat(peers[i:], peers[:i])
	}
	next = from
	for _, node := range peers {
		if node != k.node && next < to {
			next = readPart(ctx, next, to, sink, func(ctx context.Context) (relay.Conn, error) {
				key := Key(row)
				return k.c.OpenCopy(ctx, node, peer.CopyRequest{Job: key.Job, Lease: key.Lease, Offset: next})
			})
		}
	}
	for _, a := range row.Earlier {
		// Skip runs that reported no exit code, as when their host was lost. Such a host's log file
		// can extend past the offset at which the next run continued, so the two would overlap.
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

// servesAttempts reports whether a device's host can send the logs of a job's earlier run
// (wire.StreamOpen.Attempt). That feature needs the same agent protocol version as job results, so
// the function asks whether the host could run a job that has results.
func (k *Copier) servesAttempts(device string) bool {
	d := k.c.View().Device(device)
	return d != nil && scheduler.Supports(d, &model.JobSpec{Results: []string{"."}})
}

// readPart reads the byte range [from, to) of a job's logs from the one controller or host that
// open connects to, and passes the data to sink. It returns the first offset that it did not read.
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

// EarlierEnd returns the offset at which the logs of a job's earlier runs end. Pass it to
// ReadEarlier if the job's host has not reported where the current run's logs begin. For a job
// without a host it returns math.MaxInt64, because a run whose host was lost left logs of unknown
// length.
func EarlierEnd(row *model.Job) int64 {
	if row.Host == "" {
		return math.MaxInt64
	}
	return int64(row.OutputStart)
}

// needsEarlier reports whether logs of a job's earlier runs remain to be copied. It is used instead
// of needsCopy for a job without a host, which is either queued or ended while it was queued.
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

// fetchEarlier copies the logs of a job's earlier runs, and reports whether it received any data.
// It is used instead of fetch for a job that currently has no host.
func (k *Copier) fetchEarlier(ctx context.Context, store *copies.Store, row *model.Job) (progress bool, err error) {
	// A log copy is tagged with the number of the GPU allocation (lease) that produced it. An
	// existing copy keeps its number, so that the next attempt appends to it. A new copy gets the
	// lowest number, 0.
	state, _ := store.State(row.Number)
	if state.Damaged {
		return false, copies.ErrDamaged // do not overwrite it, as it may be the only copy
	}
	w, err := store.Begin(copies.Key{Job: row.Number, Lease: state.Lease})
	if err != nil {
		return false, err
	}
	defer w.Close()
	from := w.Length()
	return k.ReadEarlier(ctx, row, from, EarlierEnd(row), k.paced(w)) > from, nil
}

// takeGap handles a byte range that the host or the leader reports missing from a job's logs. It
// fills as much as possible from other sources, and records the remainder as missing.
func (k *Copier) takeGap(ctx context.Context, w *copies.Writing, row *model.Job, gap relay.Gap) error {
	gap.From = k.ReadEarlier(ctx, row, gap.From, gap.To, k.paced(w))
	if gap.From == gap.To || ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return w.Take(ctx, gap)
}

// paced returns a sink that writes logs to w. All of the controller's log copies together are
// limited to copyRate bytes per second.
func (k *Copier) paced(w *copies.Writing) relay.Sink {
	return relay.SinkFunc(func(ctx context.Context, record relay.Record) error {
		data, _ := record.(relay.Data)
		if err := k.pace.wait(ctx, len(data.Bytes)); err != nil {
			return err
		}
		return w.Take(ctx, record)
	})
}
