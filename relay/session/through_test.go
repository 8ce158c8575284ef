package session

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"testing"
	"time"

	"rcd/model"
)

// forwardedBy is the key for the follower in the context of a forwarded dial.
type forwardedBy struct{}

var errBlocked = errors.New("no route to host")

// route connects the agent "box", unless the way is blocked. A follower forwards to the leader that it
// knows.
func (w *world) route(ctx context.Context, to Route, bulk bool) (net.Conn, error) {
	if to.Through == "" {
		w.mu.Lock()
		blocked := w.blocked[to.Addr]
		w.mu.Unlock()
		if blocked { // a firewall that drops packets
			<-ctx.Done()
			return nil, errBlocked
		}
		return w.dial(ctx, to.Addr, bulk, "box")
	}
	probe, err := w.route(ctx, Route{Addr: to.Through}, bulk)
	if err != nil {
		return nil, err
	}
	probe.Close()
	w.mu.Lock()
	follower := w.nodes[to.Through]
	w.mu.Unlock()
	role, _ := follower.Role()
	if role.Leading || role.Addr == "" {
		return nil, errors.New("not forwarded")
	}
	return w.dial(context.WithValue(ctx, forwardedBy{}, follower.id), role.Addr, bulk, "box")
}

func (w *world) block(ids ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.blocked = map[string]bool{}
	for _, id := range ids {
		w.blocked[id] = true
	}
}

func TestAnAgentThatReachesOneFollowerIsServedThroughIt(t *testing.T) {
	for _, first := range []string{"c1", "c2", "c3"} { // the controller that the agent tries first
		t.Run(first, func(t *testing.T) {
			bubble(t, func(t *testing.T, w *world) {
				c1 := w.node("c1")
				w.node("c2")
				c3 := w.node("c3")
				w.lead(c1, 5)
				w.block("c1", "c3")
				h := newHost()
				h.serve = echo
				w.agent("i1", h, slices.Compact([]string{first, "c1", "c2", "c3"})...)
				took := within(t, 10*time.Second, "attached through c2", func() bool { return c1.contact().Attached })
				if through := c1.contact().Through; through != "c2" || took > 4*time.Second {
					t.Errorf("attached through %q after %v", through, took)
				}
				c1.want(want(1, 10, model.JobAssigned))
				within(t, time.Second, "start of the job", func() bool { return h.orderCount() == 1 })
				echoThrough(t, c1)

				// The follower names the next leader, to which the way is blocked too.
				c3.want(want(1, 10, model.JobRunning))
				w.lead(c3, 6)
				within(t, 3*time.Second, "attached to the next leader", func() bool { return c3.contact().Attached })
				if through := c3.contact().Through; through != "c2" {
					t.Errorf("attached through %q", through)
				}
				echoThrough(t, c3)

				// A known blocked leader is tried through the follower at once.
				c1.want(want(1, 10, model.JobRunning))
				w.lead(c1, 7)
				if took := within(t, 3*time.Second, "attached to the first leader again", func() bool { return c1.contact().Attached }); took > 100*time.Millisecond {
					t.Errorf("took %v", took)
				}
				if n := h.orderCount(); n != 1 {
					t.Errorf("%d starts of one job", n)
				}
			})
		})
	}
}

func echoThrough(t *testing.T, leader *node) net.Conn {
	t.Helper()
	stream, err := leader.hub.OpenStream(t.Context(), "box")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { stream.Close() })
	echoText(t, stream, "output")
	return stream
}

func TestAnAgentReturnsToTheDirectWay(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c1 := w.node("c1")
		w.node("c2")
		w.lead(c1, 5)
		w.block("c1")
		h := newHost()
		h.serve = echo
		w.agent("i1", h, "c1", "c2")
		within(t, 5*time.Second, "attached through c2", func() bool { return c1.contact().Through == "c2" })
		old := echoThrough(t, c1)
		since := c1.contact().AttachedSince
		time.Sleep(2 * time.Minute)
		if now := c1.contact(); !now.AttachedSince.Equal(since) {
			t.Error("tries of the direct way interrupted the session")
		}
		w.block()
		within(t, time.Minute, "direct session", func() bool { c := c1.contact(); return c.Attached && c.Through == "" })
		echoText(t, old, "still open") // an open stream does not notice
		echoThrough(t, c1)
		if _, err := old.Read(make([]byte, 1)); err == nil {
			t.Error("the bytes session did not follow")
		}
	})
}

// The leader gets no error for the old connections.
func TestOutputFollowsAnAgentAfterASilentCut(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c1 := w.node("c1")
		w.node("c2")
		w.lead(c1, 5)
		h := newHost()
		h.serve = echo
		w.agent("i1", h, "c1", "c2")
		within(t, time.Second, "attached", func() bool { return c1.contact().Attached })
		echoThrough(t, c1)
		w.block("c1")
		c1.change(func() {
			for _, g := range c1.conns {
				close(g.frozen)
			}
			c1.conns = nil
		})
		within(t, 15*time.Second, "attached through c2", func() bool { return c1.contact().Through == "c2" })
		begun := time.Now()
		echoThrough(t, c1)
		if took := time.Since(begun); took > time.Second {
			t.Errorf("output was available after %v", took)
		}
	})
}

func TestAnAgentChangesTheFollowerThatIsLost(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c1, c2 := w.node("c1"), w.node("c2")
		w.node("c3")
		w.lead(c1, 5)
		w.block("c1")
		w.agent("i1", newHost(), "c2", "c3", "c1")
		within(t, 5*time.Second, "attached through a follower", func() bool { return c1.contact().Attached })
		if through := c1.contact().Through; through != "c2" {
			t.Fatalf("attached through %q", through)
		}
		w.block("c1", "c2")
		c2.refusing(true)
		c1.cut()
		within(t, 10*time.Second, "attached through c3", func() bool { return c1.contact().Through == "c3" })
	})
}

// TestRoutesToTheLeader tests the decisions of the address book without connections.
func TestRoutesToTheLeader(t *testing.T) {
	direct, through := Route{Addr: "c1"}, Route{Addr: "c1", Through: "c2"}
	b := newAddressBook([]string{"c1", "c2", "c3"}, nil)
	if first, other, failed := b.toLeader("c1", "c2"); first != direct || other != through || failed {
		t.Errorf("a leader without failures: %v, %v, %v", first, other, failed)
	}
	b.lead(direct, "c2")
	if r := b.next(); r != direct {
		t.Errorf("next is %v", r)
	}
	b.failed(direct, true, errBlocked)
	if r := b.next(); r != (Route{Addr: "c2"}) {
		t.Errorf("after a failure, the agent must return to the follower that named the leader, not to %v", r)
	}
	if _, _, failed := b.toLeader("c1", "c2"); !failed {
		t.Error("the agent does not wait for another leader")
	}
	b.lead(through, "c2")
	b.next()
	if why := b.welcomed(through); why != errBlocked {
		t.Errorf("the reason is %v", why)
	}
	if first, _, failed := b.toLeader("c1", "c3"); first != (Route{Addr: "c1", Through: "c3"}) || failed {
		t.Errorf("a blocked leader is first tried with %v", first)
	}
	b.lead(through, "c2")
	b.next()
	b.failed(through, true, errBlocked)
	if r := b.next(); r != (Route{Addr: "c2"}) {
		t.Errorf("next is %v", r)
	}
	b.lead(direct, "c2")
	b.next()
	b.failed(direct, true, errBlocked)
	if b.planned != (Route{}) {
		t.Errorf("the agent returns to %v for a second time instead of trying the next controller", b.planned)
	}
	b.welcomed(direct)
	if len(b.blocked) != 0 {
		t.Errorf("blocked after a direct session: %v", slices.Collect(maps.Keys(b.blocked)))
	}
}

// The agent waited a second, used a follower, and warned about firewalls.
func TestAControllerThatHasJustRestartedIsReachedDirectly(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c1, c2 := w.node("c1"), w.node("c2")
		w.node("c3")
		w.lead(c2, 5)
		c1.refusing(true)
		w.agent("i1", newHost(), "c1", "c2", "c3")
		within(t, 200*time.Millisecond, "attached to c2", func() bool { return c2.contact().Attached })
		c1.refusing(false)
		w.lead(c1, 6)
		within(t, 200*time.Millisecond, "attached to c1", func() bool { return c1.contact().Attached })
		if through := c1.contact().Through; through != "" {
			t.Errorf("attached through %s", through)
		}
	})
}

// All processes of a cluster start together, and the agent dials the later leader before that listens.
func TestAnAgentThatStartsBeforeTheLeaderSoonHasADirectSession(t *testing.T) {
	bubble(t, func(t *testing.T, w *world) {
		c1 := w.node("c1")
		w.node("c2")
		c1.refusing(true)
		w.agent("i1", newHost(), "c1", "c2")
		time.Sleep(300 * time.Millisecond)
		c1.refusing(false)
		w.lead(c1, 5)
		within(t, 3*time.Second, "direct session", func() bool { c := c1.contact(); return c.Attached && c.Through == "" })
	})
}
