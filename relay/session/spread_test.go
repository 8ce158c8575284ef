package session

import (
	"context"
	"fmt"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"rcd/internal/clock"
	"rcd/internal/net/progress"
	"rcd/model"
)

func TestTheSpreadGrowsWithTheClusterUpToHalfTheHoldoff(t *testing.T) {
	for _, tc := range []struct {
		hosts         int
		holdoff, want time.Duration
	}{
		{0, 30 * time.Second, 0},
		{hostsAtOnce, 30 * time.Second, 0},
		{hostsAtOnce + 200, 30 * time.Second, 200 * spreadPerHost},
		{10_000, 30 * time.Second, 15 * time.Second},
		{10_000, 10 * time.Second, 5 * time.Second},
		{16_000, time.Hour, maxSpread},
	} {
		if got := ReconnectSpread(tc.hosts, model.Settings{HoldoffMS: tc.holdoff.Milliseconds()}); got != tc.want {
			t.Errorf("%d hosts, holdoff %v: got %v, want %v", tc.hosts, tc.holdoff, got, tc.want)
		}
	}
}

// fleet is a set of agents and fake controllers. It records when the agents connect, so that tests
// can check how their reconnections are spread out.
type fleet struct {
	size  int
	nodes []*node

	mu         sync.Mutex
	handshakes []time.Time              // when a controller accepted a dial
	busy       map[string]time.Duration // how long the handshakes of a controller take
}

// newFleet starts three controllers and size agents that are connected to the first. The
// controllers tell the agents to stagger reconnections over the period spread.
func newFleet(t *testing.T, w *world, size int, spread time.Duration, watches bool) *fleet {
	t.Helper()
	f := &fleet{size: size, nodes: []*node{w.node("c1"), w.node("c2"), w.node("c3")}}
	for _, n := range f.nodes {
		n.spread, n.announcer = spread, NewAnnouncer(n.announcement, size)
	}
	w.lead(f.nodes[0], 5)
	for i := range size {
		name := fmt.Sprint("h", i)
		config := LinkConfig{Host: name, Instance: "i1", Addresses: []string{"c1", "c2", "c3"}, Logger: quiet(),
			Dial: func(ctx context.Context, to Route, _ bool) (net.Conn, error) { return f.dial(ctx, w, to, name) }}
		if watches {
			config.Watch = func(ctx context.Context, addr string) (net.Conn, error) {
				n := w.nodes[addr]
				return n.connect(ctx, func(conn net.Conn) { _ = n.announcer.Serve(n.ctx, conn, name) })
			}
		}
		ctx, cancel := context.WithCancel(context.Background())
		var running sync.WaitGroup
		running.Go(func() { NewLink(config, newHost()).Run(ctx) })
		w.stops = append(w.stops, func() { cancel(); running.Wait() })
	}
	f.awaitAll(t, f.nodes[0], time.Second)
	time.Sleep(time.Second)
	f.take()
	return f
}

func (f *fleet) dial(ctx context.Context, w *world, to Route, host string) (net.Conn, error) {
	n := w.nodes[to.Addr]
	var down bool
	n.change(func() { down = n.refuse || n.hang })
	if !down {
		progress.Report(ctx)
		f.mu.Lock()
		f.handshakes = append(f.handshakes, time.Now())
		busy := f.busy[to.Addr]
		f.mu.Unlock()
		if err := clock.Sleep(ctx, busy); err != nil {
			return nil, err
		}
	}
	return w.dial(ctx, to.Addr, false, host)
}

func (f *fleet) setBusy(busy map[string]time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.busy = busy
}

// take returns the times of the handshakes since the last call.
func (f *fleet) take() (times []time.Time) {
	f.mu.Lock()
	defer f.mu.Unlock()
	times, f.handshakes = f.handshakes, nil
	return times
}

func (f *fleet) awaitAll(t *testing.T, leader *node, limit time.Duration) {
	t.Helper()
	within(t, limit, "all hosts attached to "+leader.id, func() bool {
		return len(slices.DeleteFunc(leader.hub.Contacts(), func(c Contact) bool { return !c.Attached })) == f.size
	})
}

// busiest returns the largest number of the sorted timestamps that fall within any window of length
// period.
func busiest(times []time.Time, period time.Duration) (most int) {
	for first, last := 0, 0; last < len(times); last++ {
		for times[last].Sub(times[first]) > period {
			first++
		}
		most = max(most, last-first+1)
	}
	return most
}

func TestHostsOfALargeClusterReconnectEvenlyAndAboutOnce(t *testing.T) {
	const hosts, spread, election = 60, 10 * time.Second, 400 * time.Millisecond
	kill := func(old *node) { old.refusing(true); old.cut(); time.Sleep(election) }
	for _, tc := range []struct {
		name       string
		fail       func(old *node)
		watches    bool
		handshakes int // the most that all hosts together may make
	}{
		{"transfer", func(*node) {}, true, hosts},
		{"transfer without watches", func(*node) {}, false, hosts * 2},
		{"killed leader", kill, true, hosts * 3 / 2},
		{"killed leader without watches", kill, false, hosts * 5 / 2},
		{"frozen leader", func(old *node) { old.freeze(); time.Sleep(election) }, true, hosts},
	} {
		t.Run(tc.name, func(t *testing.T) {
			bubble(t, func(t *testing.T, w *world) {
				f := newFleet(t, w, hosts, spread, tc.watches)
				tc.fail(f.nodes[0])
				w.lead(f.nodes[1], 6)
				f.awaitAll(t, f.nodes[1], spread+time.Second)
				times := f.take()
				if len(times) > tc.handshakes {
					t.Errorf("%d handshakes, want at most %d", len(times), tc.handshakes)
				}
				if most := busiest(times, spread/20); most > len(times)/3 {
					t.Errorf("%d of %d handshakes in a twentieth of the spread", most, len(times))
				}
			})
		})
	}
}

func TestHostsOfALargeClusterRarelyDialDuringAnElection(t *testing.T) {
	const hosts, spread = 20, 10 * time.Second
	bubble(t, func(t *testing.T, w *world) {
		f := newFleet(t, w, hosts, spread, true)
		f.nodes[0].stopped()
		for _, n := range f.nodes {
			n.roles.Set(Role{Term: 6})
		}
		time.Sleep(3 * spread)
		if n := len(f.take()); n > 6*hosts { // at most one per host every spread/2
			t.Errorf("%d handshakes of %d hosts while there was no leader", n, hosts)
		}
		w.lead(f.nodes[2], 7)
		f.awaitAll(t, f.nodes[2], spread+soon)
	})
}

func TestHostsOfALargeClusterWatchARestartedFollowerEvenly(t *testing.T) {
	const hosts, spread = 40, 10 * time.Second
	bubble(t, func(t *testing.T, w *world) {
		follower := newFleet(t, w, hosts, spread, true).nodes[2]
		follower.cut()
		time.Sleep(spread / 10)
		if n := follower.watched(); n > hosts/2 {
			t.Errorf("%d of %d watches are back after a tenth of the spread", n, hosts)
		}
		within(t, spread, "all watches", func() bool { return follower.watched() == hosts })
	})
}

func TestABrokenConnectionInALargeClusterIsReopenedAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		f := newFleet(t, w, 3, time.Minute, true)
		f.nodes[0].cut()
		within(t, backoffMin+soon, "new sessions", func() bool { return f.nodes[0].hellos() == 2*f.size })
	})
}

func TestAHostUsesTheConnectionThatABusyLeaderAcceptsLate(t *testing.T) {
	for _, tc := range []struct {
		name         string
		spread, busy time.Duration
		watches      bool
		handshakes   int // the most allowed, with the leader and any followers together
	}{
		{"announced", 0, 1500 * time.Millisecond, true, 2},
		{"named by a follower", 0, 1500 * time.Millisecond, false, 2},
		{"large cluster", 5 * time.Second, 4 * time.Second, true, 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			bubble(t, func(t *testing.T, w *world) {
				f := newFleet(t, w, 1, tc.spread, tc.watches)
				f.setBusy(map[string]time.Duration{"c2": tc.busy})
				if tc.watches {
					f.nodes[0].freeze()
				} else { // the host learns of c2 from the former leader
					f.nodes[0].roles.Set(Role{Term: 6, Leader: "c2", Addr: "c2"})
				}
				w.lead(f.nodes[1], 6)
				f.awaitAll(t, f.nodes[1], tc.spread+tc.busy+soon)
				time.Sleep(time.Minute)
				if n := len(f.take()); n > tc.handshakes {
					t.Errorf("%d handshakes, want %d", n, tc.handshakes)
				}
			})
		})
	}
}

func TestALateConnectionThatNoAttemptUsesIsClosed(t *testing.T) {
	bubble(t, func(t *testing.T, _ *world) {
		d := newDials()
		defer d.shut()
		near, far := net.Pipe()
		_, err := d.open(t.Context(), target{Route: Route{Addr: "c1"}}, dialTimeout, func(context.Context) (net.Conn, error) {
			time.Sleep(2 * dialTimeout)
			return near, nil
		})
		if err == nil {
			t.Fatal("open has waited for a silent controller")
		}
		start := time.Now()
		_, _ = far.Read(make([]byte, 1))
		if _, kept := d.keptRoute(); kept || time.Since(start) != dialTimeout+keepFor {
			t.Errorf("closed after %v, still kept: %v", time.Since(start), kept)
		}
	})
}

// largeTable simulates a large cluster by listing the same host many times.
type largeTable struct {
	onlyTable
	hosts int
}

func (o *largeTable) Agents() []*model.Agent {
	return slices.Repeat([]*model.Agent{&o.agent}, o.hosts)
}

func TestAHostIsNotReportedWhileItMayWaitForItsTurn(t *testing.T) {
	zero := time.Unix(1_000_000, 0)
	table := &largeTable{hosts: 5000, onlyTable: onlyTable{agent: model.Agent{Host: "box", Instance: "i1"}, settings: model.DefaultSettings(),
		devices: []*model.Device{{State: model.DeviceBusy}}, leases: []*model.Lease{{Number: 9, Jobs: []uint64{4}, Term: 5}}}}
	spread, unknownAfter := ReconnectSpread(table.hosts, table.settings), time.Duration(table.settings.UnknownAfterMS)*time.Millisecond
	reported := func(at time.Duration, contacts ...Contact) bool {
		sweep, worth := NewLiveness(zero).Evidence(zero.Add(at), table, contacts, 5, func(uint64, uint64) bool { return false })
		return worth && len(sweep.Silent) > 0 && len(sweep.Unordered) > 0
	}
	if due := spread + unknownAfter; reported(due-time.Millisecond) || !reported(due) {
		t.Errorf("a host without a session must be reported from %v on", due)
	}
	if !reported(time.Hour+unknownAfter, Contact{Host: "box", DetachedSince: zero.Add(time.Hour)}) {
		t.Error("later in the epoch, the spread must delay no report")
	}
	table.settings.UnknownSilenceMS = 5000
	if reported(spread - time.Millisecond) {
		t.Error("a host was reported as silent during the spread")
	}
}

func TestHostsReturnWithinTheSpreadAfterAllControllersWereDown(t *testing.T) {
	const hosts, spread = 100, 15 * time.Second
	for _, outage := range []time.Duration{time.Second, time.Minute} {
		t.Run(outage.String(), func(t *testing.T) {
			bubble(t, func(t *testing.T, w *world) {
				f := newFleet(t, w, hosts, spread, true)
				for _, n := range f.nodes {
					n.refusing(true)
					n.cut()
				}
				time.Sleep(outage)
				w.lead(f.nodes[1], 6)
				f.nodes[1].refusing(false)
				f.nodes[2].refusing(false)
				f.awaitAll(t, f.nodes[1], spread+watchPauseMax+soon)
				if times := f.take(); busiest(times, spread/20) > len(times)/3 {
					t.Errorf("%d of %d handshakes in a twentieth of the spread", busiest(times, spread/20), len(times))
				}
			})
		})
	}
}

func TestAnAttemptDoesNotWaitForACanceledDial(t *testing.T) {
	bubble(t, func(t *testing.T, _ *world) {
		d, to := newDials(), target{Route: Route{Addr: "c1"}}
		defer d.shut()
		interrupted, cancel := context.WithCancel(t.Context())
		_, err := d.open(interrupted, to, dialTimeout, func(ctx context.Context) (net.Conn, error) {
			progress.Report(ctx)
			cancel()
			<-ctx.Done()
			time.Sleep(time.Millisecond) // simulate a goroutine that is slow to be scheduled
			return nil, ctx.Err()
		})
		if err == nil {
			t.Fatal("the interrupted attempt has succeeded")
		}
		near, _ := net.Pipe()
		if _, err := d.open(t.Context(), to, dialTimeout, func(context.Context) (net.Conn, error) { return near, nil }); err != nil {
			t.Errorf("the next attempt has failed: %v", err)
		}
	})
}
