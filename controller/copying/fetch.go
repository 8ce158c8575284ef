package copying

import (
	"context"
	"encoding/hex"
	"errors"
	"math"
	"sync"
	"time"

	"rcd/controller/api"
	"rcd/controller/api/peer"
	"rcd/controller/copies"
	"rcd/internal/clock"
	"rcd/internal/net/progress"
	"rcd/model"
	"rcd/relay"
)

// copyRate is the maximum rate for copies on one controller, for all jobs together, in bytes per
// second. It is below the speed of current disks and networks, so that copies do not slow down Raft
// or readers.
const copyRate = 32 << 20

var errNoSource = errors.New("no reachable source has the output")

// fetch copies an output from one source until it has everything that is available, the connection
// breaks or ctx ends. It reports whether it copied anything.
func (k *Copier) fetch(ctx context.Context, store *copies.Store, row *model.Job, leader api.Leader, tries int) (progress bool, err error) {
	if row.Host == "" {
		return k.fetchEarlier(ctx, store, row)
	}
	key := Key(row)
	var w *copies.Writing
	begin := func() (err error) {
		w, err = store.Begin(key)
		return err
	}
	defer func() {
		if w != nil {
			w.Close()
		}
	}()
	from := int64(0)
	state, held := store.State(row.Number)
	damaged := held && state.Lease == row.Lease && state.Damaged
	// A damaged copy is replaced only when new data arrives. A follower creates no files before there is
	// output. The leader does, because followers wait in its copy.
	lazy := !held && !leader.Self && store.Stopped() == ""
	if !damaged && !lazy {
		if err := begin(); err != nil {
			return false, err
		}
		from = w.Length()
	}
	if w == nil || !IsComplete(row, from) {
		// Do not replace a damaged copy with one that may have less.
		want := peer.CopyRequest{Job: key.Job, Lease: key.Lease, Offset: from, InBody: true, Whole: damaged && !state.Gaps && row.State.Terminal()}
		conn, err := k.source(ctx, want, row, leader, tries)
		if err != nil {
			return false, err
		}
		next, _, err := relay.Receive(ctx, conn, from, relay.SinkFunc(func(ctx context.Context, record relay.Record) error {
			_, isData := record.(relay.Data)
			if w == nil {
				if _, isEnd := record.(relay.End); isEnd || damaged && !isData {
					return errNoSource
				}
				if err := begin(); err != nil {
					return err
				}
			}
			if gap, isGap := record.(relay.Gap); isGap {
				return k.takeGap(ctx, w, row, gap)
			}
			return k.paced(w).Take(ctx, record)
		}))
		progress = next > from
		if row = k.c.View().Job(row.Number); row == nil || row.Lease != key.Lease || w == nil || !IsComplete(row, w.Length()) {
			return progress, err
		}
	}
	return true, w.Complete(hex.EncodeToString(row.OutputDigest), row.FinishedAtMS)
}

// Key returns the key of the copy of an output. A job that is queued again has no lease, and the
// copy contains the output of its earlier attempts.
func Key(row *model.Job) copies.Key {
	key := copies.Key{Job: row.Number, Lease: row.Lease, Attempt: row.Attempt}
	if row.Lease == 0 && row.Attempt > 0 {
		key.Lease = math.MaxUint64
	}
	return key
}

// maxAhead is how far a reader can be ahead of the copy of an output, in bytes.
const maxAhead = 1 << 30

// EarlierOutput returns where the output of a job continues, whose current attempt has this lease: at
// the end of the copied output of earlier attempts. A reader may have received more before the host
// failed. It must get all output of this attempt, too.
func (k *Copier) EarlierOutput(job, lease uint64) uint64 {
	copied := int64(0)
	if store := k.store.Load(); store != nil {
		if state, ok := store.State(job); ok && state.Lease < lease {
			copied = state.Length
		}
	}
	return uint64(max(copied, k.c.Furthest(job, copied+maxAhead)))
}

// IsComplete reports whether length is the length of the complete output of a job.
func IsComplete(row *model.Job, length int64) bool {
	return row.State.Terminal() && row.OutputKnown && length == int64(row.OutputLength)
}

// source opens a connection to a source that may have more of an output: for the leader the host,
// for other controllers the leader. After the job has ended, further attempts use the other
// controllers in turn.
func (k *Copier) source(ctx context.Context, want peer.CopyRequest, row *model.Job, leader api.Leader, tries int) (relay.Conn, error) {
	var nodes []string
	if leader.Self && k.c.Attached(row.Host) {
		nodes = append(nodes, "")
	}
	if !leader.Self && leader.ID != "" {
		nodes = append(nodes, leader.ID)
	}
	if row.State.Terminal() {
		for _, id := range k.c.Members() {
			if id != k.node && id != leader.ID {
				nodes = append(nodes, id)
			}
		}
	}
	if len(nodes) == 0 {
		return nil, errNoSource
	}
	node := nodes[tries%len(nodes)]
	ctx, cancel := progress.WithTimeout(ctx, DialWithin)
	defer cancel()
	if node == "" {
		return k.c.OpenSpool(ctx, row, want.Offset, !k.takesTurns(row))
	}
	// Follow only the leader, which itself follows only hosts. Otherwise two copies could wait for
	// each other.
	want.Follow = node == leader.ID && !k.takesTurns(row)
	return k.c.OpenCopy(ctx, node, want)
}

// DialWithin limits the time without progress while a connection to a host or a controller is opened.
const DialWithin = 5 * time.Second

// pace limits the rate of copies.
type pace struct {
	mu   sync.Mutex
	next time.Time // when the next byte may be copied
}

// wait waits until n more bytes may be copied.
func (p *pace) wait(ctx context.Context, n int) error {
	now := time.Now()
	p.mu.Lock()
	if p.next.Before(now) {
		p.next = now
	}
	left := p.next.Sub(now)
	p.next = p.next.Add(time.Duration(int64(n) * int64(time.Second) / copyRate))
	p.mu.Unlock()
	if left < time.Millisecond {
		return nil
	}
	return clock.Sleep(ctx, left)
}
