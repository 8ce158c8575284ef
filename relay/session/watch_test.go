package session

import (
	"context"
	"errors"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"rcd/internal/net/mux"
	"rcd/model"
	"rcd/wire"
)

// announcement returns what this fake controller tells agents about the leader: the truth, unless
// lie has set a false announcement.
func (n *node) announcement() (wire.Announcement, <-chan struct{}) {
	role, changed := n.roles.Get()
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.lies != nil {
		return *n.lies, changed
	}
	return wire.Announcement{Generation: 1, Term: role.Term, Leader: role.Leader, Addr: role.Addr}, changed
}

// lie makes the fake controller announce a as the leader from now on, whoever really leads.
func (n *node) lie(a wire.Announcement) {
	n.change(func() { n.lies = &a })
	role, _ := n.roles.Get()
	n.roles.Set(role)
}

// watch opens a connection for leader announcements from the agent "box" to addr.
func (w *world) watch(ctx context.Context, addr string) (net.Conn, error) {
	w.mu.Lock()
	n, blocked := w.nodes[addr], w.blocked[addr]
	w.mu.Unlock()
	if blocked || n == nil {
		<-ctx.Done()
		return nil, errBlocked
	}
	var rejects bool
	n.change(func() { n.watchDials++; rejects = n.rejects })
	if rejects {
		return nil, mux.ErrUnauthorized
	}
	return n.connect(ctx, func(conn net.Conn) { _ = n.announcer.Serve(n.ctx, conn, "box") })
}

func (n *node) watched() int {
	n.announcer.mu.Lock()
	defer n.announcer.mu.Unlock()
	return len(n.announcer.watches)
}

// watching starts count controllers, led by c1 in term 5, and an agent that has a session with c1
// and listens to the others for leader announcements.
func watching(t *testing.T, w *world, count int, prepare func(c []*node)) ([]*node, *host) {
	t.Helper()
	var c []*node
	for _, id := range []string{"c1", "c2", "c3", "c4", "c5"}[:count] {
		c = append(c, w.node(id))
	}
	w.lead(c[0], 5)
	if prepare != nil {
		prepare(c)
	}
	w.watches = true
	h := newHost()
	h.serve = echo
	w.agent("i1", h, "c1", "c2")
	within(t, 5*time.Second, "attached to c1", func() bool { return c[0].contact().Attached })
	time.Sleep(3100 * time.Millisecond)
	return c, h
}

// soon is how long to allow for a step that does not wait for any timeout.
const soon = 20 * time.Millisecond

func TestAnAgentFollowsAnAnnouncementAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c, h := watching(t, w, 3, nil)
		c[0].want(want(1, 10, model.JobAssigned))
		within(t, soon, "start of the job", func() bool { return h.orderCount() == 1 })
		served := make(chan struct{}, 8)
		h.serve = func(ctx context.Context, conn net.Conn) { echo(ctx, conn); served <- struct{}{} }
		echoThrough(t, c[0])
		c[0].freeze()
		time.Sleep(470 * time.Millisecond)
		c[1].want(want(1, 10, model.JobRunning))
		w.lead(c[1], 6)
		within(t, soon, "attached to c2", func() bool { return c[1].contact().Attached })
		within(t, soon, "end of the stream of c1", func() bool { return len(served) == 1 })
		echoThrough(t, c[1])
		time.Sleep(time.Minute)
		if hellos, orders := c[1].hellos(), h.orderCount(); hellos != 1 || orders != 1 {
			t.Errorf("%d hellos and %d starts, want one of each", hellos, orders)
		}
	})
}

func TestAnAnnouncementEndsAConnectToTheSilentLeader(t *testing.T) {
	for name, connect := range map[string]func(old *node){
		"control session": func(old *node) {
			old.cut()
			old.freeze()
		},
		"bytes session": func(old *node) {
			old.change(func() { old.hang = true })
			old.wait.Go(func() { _, _ = old.hub.OpenStream(old.ctx, "box") })
			synctest.Wait()
			old.freeze()
		},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, w *world) {
				c, _ := watching(t, w, 3, nil)
				connect(c[0])
				time.Sleep(470 * time.Millisecond)
				w.lead(c[2], 6)
				within(t, soon, "attached to c3", func() bool { return c[2].contact().Attached })
				echoThrough(t, c[2])
			})
		})
	}
}

func TestAnAgentFollowsWhenTheLeaderAndItsFollowerAreSilent(t *testing.T) {
	for _, tc := range []struct {
		name, through string
		blocked       []string
	}{
		{"directly", "", []string{"c1"}},
		{"through another follower", "c5", []string{"c1", "c3", "c4"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			bubble(t, func(t *testing.T, w *world) {
				c, _ := watching(t, w, 5, func([]*node) { w.block(tc.blocked...) })
				if through := c[0].contact().Through; through != "c2" {
					t.Fatalf("attached through %q", through)
				}
				echoThrough(t, c[0])
				c[0].freeze()
				c[1].freeze()
				w.lead(c[2], 6)
				within(t, directHeadStart+soon, "attached to c3", func() bool { return c[2].contact().Attached })
				if through := c[2].contact().Through; through != tc.through {
					t.Errorf("attached through %q", through)
				}
				echoThrough(t, c[2])
			})
		})
	}
}

func TestStaleAnnouncementsChangeNothing(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c, _ := watching(t, w, 3, nil)
		for _, a := range []wire.Announcement{
			{Generation: 1, Term: 4, Leader: "c3", Addr: "c3"},
			{Generation: 1, Term: 5, Leader: "c3", Addr: "c3"},
			{Generation: 0, Term: 99, Leader: "c3", Addr: "c3"},
			{Generation: 1, Term: 99}, // an election is under way, so there is no leader
			{Generation: 1, Term: 99, Leader: "c1", Addr: "c1"},
		} {
			c[1].lie(a)
			time.Sleep(31 * time.Second)
			if n := c[0].hellos(); n != 1 {
				t.Fatalf("%d hellos after %+v", n, a)
			}
		}
	})
}

func TestAFalseAnnouncementCostsOneShortInterruption(t *testing.T) {
	for name, a := range map[string]wire.Announcement{
		"a follower":       {Generation: 1, Term: 99, Leader: "c3", Addr: "c3"},
		"itself":           {Generation: 1, Term: 99, Leader: "c2", Addr: "c2"},
		"a silent address": {Generation: 1, Term: 99, Leader: "c9", Addr: "c9"},
		"a generation":     {Generation: 2, Term: 1, Leader: "c3", Addr: "c3"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, w *world) {
				c, _ := watching(t, w, 3, nil)
				c[1].lie(a)
				within(t, directHeadStart+soon, "attached again", func() bool { return c[0].hellos() == 2 && c[0].contact().Attached })
				time.Sleep(time.Minute) // let the agent return to a direct connection to the leader
				hellos := c[0].hellos()
				c[1].cut() // the agent reconnects to c2, and must ignore the repeated announcement
				time.Sleep(10 * time.Minute)
				if now := c[0].contact(); c[0].hellos() != hellos || !now.Attached || now.Through != "" {
					t.Errorf("%d more hellos; %+v", c[0].hellos()-hellos, now)
				}
				c[0].freeze()
				w.lead(c[2], 6)
				within(t, soon, "attached to the next leader, below the false term", func() bool { return c[2].contact().Attached })
			})
		})
	}
}

func TestAControllerThatAnnouncesEverHigherTermsIsIgnored(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c, _ := watching(t, w, 3, func(c []*node) {
			// The leader takes longer to accept the agent than the interval between the false
			// announcements below, so each of them could interrupt an attempt to connect.
			c[0].admit = func(ctx context.Context, _ wire.Hello) error {
				select {
				case <-time.After(150 * time.Millisecond):
				case <-ctx.Done():
				}
				return ctx.Err()
			}
		})
		const step = 101 * time.Millisecond
		var detached time.Duration
		for term := range uint64(5 * distrustFor / 2 / step) {
			c[1].lie(wire.Announcement{Generation: 1, Term: 100 + term, Leader: "c3", Addr: "c3"})
			time.Sleep(step)
			if !c[0].contact().Attached {
				detached += step
			}
		}
		if n := c[0].hellos(); n > 4 || detached > 3*time.Second {
			t.Errorf("%d sessions, and %v without one", n, detached)
		}
	})
}

func TestControllersThatRejectWatchesAreRarelyRedialedAndOneWatchSufficesForFailover(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c, _ := watching(t, w, 3, func(c []*node) { c[0].rejects, c[1].rejects = true, true })
		time.Sleep(10 * time.Minute)
		c[1].change(func() {
			if c[1].watchDials > 21 {
				t.Errorf("%d attempts in ten minutes", c[1].watchDials)
			}
		})
		c[0].freeze()
		w.lead(c[1], 6)
		within(t, soon, "attached to c2", func() bool { return c[1].contact().Attached })
		if through := c[1].contact().Through; through != "" {
			t.Errorf("attached through %s", through)
		}
	})
}

func TestWithoutAWatchTheAgentWaitsForItsDeadline(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c, _ := watching(t, w, 3, func(c []*node) { c[0].rejects, c[1].rejects, c[2].rejects = true, true, true })
		c[0].freeze()
		w.lead(c[1], 6)
		within(t, readDeadline+time.Second, "attached to c2", func() bool { return c[1].contact().Attached })
	})
}

func TestEachFollowerHasOneWatchThatDoesNotCountAsContact(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c, _ := watching(t, w, 3, nil)
		if got := c[2].hub.Contacts(); len(got) != 0 || c[2].watched() != 1 {
			t.Errorf("a follower with %d watches has the contacts %+v", c[2].watched(), got)
		}
		for term := uint64(6); term < 30; term++ {
			leader := c[term%3]
			w.lead(leader, term)
			time.Sleep(1300 * time.Millisecond)
			for _, n := range c {
				if watched, open := n.watched() == 1, n.open(); watched == (n == leader) || open != 1 {
					t.Fatalf("term %d of %s: %s has %d watches and %d connections", term, leader.id, n.id, n.watched(), open)
				}
			}
		}
		w.mu.Lock()
		delete(w.nodes, "c1")
		w.mu.Unlock()
		within(t, 2*HeartbeatEvery, "end of the watch of a removed controller", func() bool { return c[0].open() == 0 })
	})
}

// open returns the number of connections that the node has not closed.
func (n *node) open() (count int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, g := range n.conns {
		select {
		case <-g.closed:
		default:
			count++
		}
	}
	return count
}

func TestAWatchThatIsSilentIsOpenedAgain(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c, _ := watching(t, w, 2, nil)
		c[1].freeze()
		c[1].change(func() { c[1].hang = false }) // c2 has restarted: new connections work, but the old one is dead
		time.Sleep(announceDeadline)
		c[0].freeze()
		w.lead(c[1], 6)
		within(t, soon, "attached to c2", func() bool { return c[1].contact().Attached })
	})
}

func TestWatchesAreLimitedInTotalAndToOnePerHost(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		n := w.node("c1")
		a := NewAnnouncer(n.announcement, 1)
		open := func(host string) *messages {
			conn, err := n.connect(t.Context(), func(conn net.Conn) { _ = a.Serve(n.ctx, conn, host) })
			if err != nil {
				t.Fatal(err)
			}
			return &messages{conn: conn}
		}
		expect := func(what string, in *messages, want error) {
			if _, err := in.receive(time.Second); !errors.Is(err, want) && (want == nil || !errors.Is(err, io.ErrClosedPipe)) {
				t.Errorf("%s: %v, want %v", what, err, want)
			}
		}
		first := open("box")
		expect("the first host", first, nil)
		expect("a second host", open("far"), io.EOF)
		second := open("box")
		expect("the first host again", second, nil)
		expect("its earlier watch", first, io.EOF)
		_ = second.conn.Close()
		synctest.Wait()
		expect("the second host after that", open("far"), nil)
	})
}
