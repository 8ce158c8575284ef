package raftnode

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"rcd/internal/clock"
	"rcd/internal/net/mux"
)

// instance is a running raft with its goroutines.
type instance struct {
	config    Config
	raft      *raft.Raft
	transport *transport
	machine   *machine
	backlog   *backlog
	lead      *leadership
	verifier  *verifier
	probes    *probes
	logger    *slog.Logger
	resolve   func(id string) (string, error)
	gaveUp    atomic.Pointer[GivenUp] // nil: never
	timeouts  timeouts

	isTieBreaker func(id string) bool

	// ending ends when raft is shut down, and with it the wait for the disk.
	ending context.Context
	end    context.CancelFunc
	// abandon ends the wait for futures that raft did not complete, some time after its shutdown.
	abandon context.Context
	giveUp  context.CancelFunc
	closing atomic.Bool
	closed  chan struct{} // raft has stopped
}

// start runs raft with the stores of the node. The identity must contain a cluster.
func (n *Node) start() error {
	n.life.mu.Lock()
	defer n.life.mu.Unlock()
	if n.life.closing {
		return ErrClosed
	}
	n.probes.client.CloseIdleConnections() // they have no cluster ID

	r := &instance{
		config: n.config, machine: n.machine, probes: n.probes, logger: n.logger, resolve: n.addressOf, closed: make(chan struct{}),
		backlog: n.backlog, isTieBreaker: n.isTieBreaker,
	}
	r.abandon, r.giveUp = context.WithCancel(context.Background())
	r.ending, r.end = context.WithCancel(context.Background())
	lost := newForcer(n, r)
	s := &streams{
		listener: n.identity.Members(n.deps.Streams.Channel(mux.Raft)), dialer: n.deps.Dialer, resolve: n.addressOf, check: n.identity.member,
		onLost: lost.connectionLost, onLater: n.haltRecovered, timeout: n.config.transportTimeout(), conns: map[*raftConn]struct{}{},
	}
	r.transport = newTransport(n.config.NodeID, n.identity.joinedAt(), s, n.config.transportTimeout(), n.config.heartbeat(), n.compareVoters, n.logger)
	store := newRaftStore(n, r.ending, r.transport.appended.set)
	r.transport.machine, r.transport.early, n.machine.early = n.machine, store.early, store.early
	r.transport.spawn = n.life.wait.Go
	cache, err := raft.NewLogCache(logCacheEntries, store)
	if err != nil {
		panic("raftnode: " + err.Error()) // the capacity is a constant
	}
	notify := make(chan bool, notifyBacklog)
	n.machine.raise(true)
	r.raft, err = newRaft(n.config.raftConfig(notify, n.logger), n.backlog, cache, store, n.snaps, r.transport)
	store.raft.Store(r.raft)
	r.transport.raft.Store(r.raft)
	n.machine.raise(false)
	if halted := n.machine.haltError(); err != nil && halted != nil {
		err = halted // the error of raft is only that it could load no snapshot
	} else if failed := store.failed.Load(); err != nil && failed != nil {
		err = *failed
	} else if _, unreadable := n.snaps.unreadable(time.Now()); err != nil && unreadable != nil {
		err = damagedf("no snapshot can be used (%w)", unreadable)
	}
	if err != nil {
		r.giveUp()
		r.end()
		return errors.Join(fmt.Errorf("start raft on %s: %w", n.config.Dir, err), r.transport.Close())
	}
	n.backlog.inherit(n.store, r.counter("last_snapshot_index"))
	n.identity.follow(func() ([]raft.Server, string) {
		_, leader := r.raft.LeaderWithID()
		return r.servers(), string(leader)
	})
	r.lead = &leadership{
		raft: r.raft, notify: notify, deps: &n.deps, resign: r.resign, abandon: r.abandon, self: n.config.NodeID, last: &r.transport.last,
		logger: n.logger, duties: n.life.duties, changed: make(chan struct{}), signalled: r.signalled, finishReplay: n.finishReplay,
	}
	r.verifier = &verifier{instance: r}
	n.instance.Store(r)
	dog := &watchdog{node: n, instance: r}
	for _, run := range []func(context.Context){
		r.lead.watchSignals, r.lead.run, lost.run, dog.run, r.watchContact, n.keepSnapshots, n.repairSnapshots, n.watchLeader, n.watchMembership,
		n.gossip, n.keepReports, n.handOver, r.watchElections,
	} {
		n.life.wait.Go(func() { run(n.life.ctx) })
	}
	return nil
}

// newRaft starts raft with a voteStore, and converts a panic into an error. Raft panics if the log
// does not reach back to the newest readable snapshot.
func newRaft(c *raft.Config, m raft.FSM, logs raft.LogStore, stable raft.StableStore, snaps raft.SnapshotStore, t raft.Transport) (r *raft.Raft, err error) {
	defer func() {
		if p := recover(); p != nil {
			r, err = nil, damagedf("the snapshots do not match the log (%v)", p)
		}
	}()
	return raft.NewRaft(c, m, logs, &voteStore{StableStore: stable}, snaps, t)
}

// shutdown closes the connections and waits until raft has stopped. Close and a halt can call it at
// the same time.
func (r *instance) shutdown() {
	if r.closing.Swap(true) {
		<-r.closed
		return
	}
	defer close(r.closed)
	r.machine.closed.Store(true)
	future := r.raft.Shutdown()
	if err := r.transport.Close(); err != nil { // ends RPCs for which raft would wait
		r.logger.Debug("failed to close the transport", "err", err)
	}
	r.end()
	if err := future.Error(); err != nil {
		r.logger.Warn("failed to shut raft down", "err", err)
	}
	r.transport.early.writing.Wait()
	r.backlog.working.Wait()
	r.giveUp()
	r.verifier.close()
}

// servers returns the latest configuration. It may not be committed yet.
func (r *instance) servers() []raft.Server { return r.raft.GetConfiguration().Configuration().Servers }

// otherVoters returns the other voters, and the number of voters including this node.
func (r *instance) otherVoters() (others []string, voters int) {
	for _, s := range r.servers() {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if string(s.ID) != r.config.NodeID {
			others = append(others, string(s.ID))
		}
	}
	return others, voters
}

func (r *instance) isVoter() bool {
	others, voters := r.otherVoters()
	return voters > len(others)
}

// leader returns the leader that raft knows. During a pause it does not know which node the others have elected.
func (r *instance) leader() Leader {
	_, id := r.raft.LeaderWithID()
	if r.transport.streams.pausing() != nil {
		id = ""
	}
	l := Leader{ID: string(id), Term: r.raft.CurrentTerm()}
	if l.ID != "" {
		l.Addr, _ = r.resolve(l.ID) // "" if unknown
	}
	return l
}

func (r *instance) transferTo(ctx context.Context, id string) error {
	return r.awaitTransfer(ctx, func() raft.Future {
		return r.raft.LeadershipTransferToServer(raft.ServerID(id), raft.ServerAddress(id))
	})
}

// awaitTransfer begins a transfer of leadership and waits for its end.
func (r *instance) awaitTransfer(ctx context.Context, begin func() raft.Future) error {
	r.transport.appended.transfers.Add(1)
	defer r.transport.appended.transfers.Add(-1)
	r.transport.appended.wake()
	err := await(ctx, begin())
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader):
		return ErrNotLeader
	case errors.Is(err, errAbandoned):
		return ctx.Err()
	}
	return fmt.Errorf("%w: transfer leadership: %w", ErrRefusedMember, err)
}

// resign transfers leadership. If no other voter can lead, it starts an election. This node may win
// it, but then in a new epoch.
func (r *instance) resign(ctx context.Context, why error) {
	if !errors.Is(why, ErrHandOver) {
		r.gaveUp.Store(&GivenUp{At: time.Now(), Reason: why.Error()})
	}
	err := r.transfer(ctx)
	if err == nil || ctx.Err() != nil {
		return
	}
	r.logger.Warn("failed to transfer leadership, starting an election", "err", err)
	if clock.Sleep(ctx, dutiesRetry) == nil {
		_ = r.transport.timeoutNow(ctx) // fails only if ctx ends
	}
}

// counter returns a counter that raft provides as text only.
func (r *instance) counter(name string) uint64 {
	v, _ := strconv.ParseUint(r.raft.Stats()[name], 10, 64)
	return v
}
