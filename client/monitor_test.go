package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rcd/wire"
)

// cluster is five fake controllers, initially led by c1. Only the long poll for a leader change
// (pathLeader) behaves as on real controllers.
type cluster struct {
	*network
	addresses []string
	asked     atomic.Int32 // requests for pathLeader
	waiting   atomic.Int32 // requests for pathLeader in progress

	mu      sync.Mutex // guards the fields below
	leader  wire.Leader
	changed chan struct{}
	frozen  map[string]bool
	served  []string // which controller received each request for another path
}

// newCluster starts the controllers. h serves all other requests.
func newCluster(t *testing.T, n *network, h func(id string, w http.ResponseWriter, r *http.Request)) *cluster {
	c := &cluster{network: n, leader: wire.Leader{ID: "c1", Term: 1}, changed: make(chan struct{}), frozen: map[string]bool{}}
	n.leader = c.serveLeader
	for _, id := range []string{"c1", "c2", "c3", "c4", "c5"} {
		c.addresses = append(c.addresses, id+":1")
		n.serve(t, id+":1", id, func(w http.ResponseWriter, r *http.Request) {
			c.mu.Lock()
			c.served = append(c.served, id)
			c.mu.Unlock()
			h(id, w, r)
		})
		dial := n.at[id+":1"]
		n.put(id+":1", func(ctx context.Context) (net.Conn, error) {
			if c.isFrozen(id) {
				return mute(ctx)
			}
			conn, err := dial(ctx)
			return &freezingConn{conn, c, id}, err
		})
	}
	return c
}

// freezingConn discards everything that a frozen controller sends, including the close of the
// connection.
type freezingConn struct {
	net.Conn
	cluster *cluster
	id      string
}

func (c *freezingConn) Read(p []byte) (int, error) {
	for {
		if n, err := c.Conn.Read(p); err != nil || !c.cluster.isFrozen(c.id) {
			return n, err
		}
	}
}

func (c *cluster) isFrozen(id string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.frozen[id]
}

// detection is how long the cluster needs to notice an unreachable controller.
const detection = 470 * time.Millisecond

// fail makes the controllers ids stop responding. After the detection delay, the others announce
// report.
func (c *cluster) fail(report wire.Leader, ids ...string) {
	c.mu.Lock()
	for _, id := range ids {
		c.frozen[id] = true
	}
	c.mu.Unlock()
	time.Sleep(detection)
	c.mu.Lock()
	defer c.mu.Unlock()
	close(c.changed)
	c.leader, c.changed = report, make(chan struct{})
}

// requests returns the controllers that have received requests since the last call.
func (c *cluster) requests() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	served := c.served
	c.served = nil
	return served
}

func (c *cluster) serveLeader(id string, w http.ResponseWriter, r *http.Request) {
	c.asked.Add(1)
	c.waiting.Add(1)
	defer c.waiting.Add(-1)
	q, timeout := r.URL.Query(), time.After(30*time.Second)
	for {
		c.mu.Lock()
		known, changed := c.leader, c.changed
		c.mu.Unlock()
		if known.ID != id {
			known.Silent = nil
		}
		if q.Get("term") == strconv.FormatUint(known.Term, 10) && q.Get("silent") == strings.Join(known.Silent, ",") {
			select {
			case <-changed:
				continue
			case <-r.Context().Done():
			case <-timeout:
			}
		}
		answerJSON(w, http.StatusOK, known)
		return
	}
}

// failures lists scenarios in which c1, the client's first controller, stops responding.
var failures = map[string]struct {
	leader string // the leader before the failure
	frozen []string
	report wire.Leader
}{
	"the leader":            {"c1", []string{"c1"}, wire.Leader{ID: "c3", Term: 2}},
	"the leader's rack":     {"c1", []string{"c1", "c2"}, wire.Leader{ID: "c4", Term: 2}},
	"the rack of both":      {"c2", []string{"c1", "c2"}, wire.Leader{ID: "c4", Term: 2}},
	"a follower":            {"c5", []string{"c1"}, wire.Leader{ID: "c5", Term: 1, Silent: []string{"c1"}}},
	"the rack of followers": {"c5", []string{"c1", "c2"}, wire.Leader{ID: "c5", Term: 1, Silent: []string{"c1", "c2"}}},
}

// longCalls are the client calls that can block for a long time. Against the handler serveLong,
// each blocks at controller c1, and returns nil once it has moved to another controller.
var longCalls = map[string]func(ctx context.Context, c *Client) error{
	"stream": func(ctx context.Context, c *Client) error {
		_, _, err := c.Stream(ctx, "j-1", StreamOptions{})
		return err
	},
	"attach": func(ctx context.Context, c *Client) error {
		_, _, err := c.Attach(ctx, "j-1", AttachOptions{})
		return err
	},
	"wait": func(ctx context.Context, c *Client) error {
		_, err := c.WaitTerminal(ctx, "j-1", 0)
		return err
	},
	"events": func(ctx context.Context, c *Client) error {
		if _, err := c.Events(ctx, EventsOptions{}, func(Event) error { return io.EOF }); !errors.Is(err, io.EOF) {
			return err
		}
		return nil
	},
	"write": func(ctx context.Context, c *Client) error { return c.Kill(ctx, "j-1", "ann") },
	"heartbeat": func(ctx context.Context, c *Client) error {
		_, err := c.Heartbeat(ctx, "j-1", "ann")
		return err
	},
	"proxy": func(ctx context.Context, c *Client) error {
		w := httptest.NewRecorder()
		c.Proxy().ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodGet, "/v1/jobs/j-1", nil))
		if w.Code != http.StatusOK {
			return fmt.Errorf("status %d", w.Code)
		}
		return nil
	},
}

// serveLong is a handler that never completes a call at controller c1, but completes it immediately
// at any other.
func serveLong(id string, w http.ResponseWriter, r *http.Request) {
	switch {
	case r.URL.Path == pathHealth:
	case r.Header.Get("Upgrade") != "":
		out, _, _ := numbered(1)
		s := &streamer{out: out}
		if id == "c1" {
			s.every = time.Hour
		}
		s.ServeHTTP(w, r)
	case r.URL.Path == "/v1/events":
		_, _ = io.WriteString(w, "id: 1-1-1\n\n")
		if id != "c1" {
			_, _ = io.WriteString(w, "data: {}\n\n")
		}
		_ = http.NewResponseController(w).Flush()
		hang(w, r)
	case id == "c1":
		hang(w, r)
	default:
		answerJSON(w, http.StatusOK, wire.JobView{Job: wire.Job{ID: "j-1", State: "succeeded"}})
	}
}

func TestLongCallsLeaveASilentControllerAsSoonAsTheClusterKnows(t *testing.T) {
	for what, call := range longCalls {
		for lost, f := range failures {
			t.Run(what+"/"+lost, func(t *testing.T) {
				bubble(t, func(t *testing.T, n *network) {
					cluster := newCluster(t, n, serveLong)
					cluster.leader.ID = f.leader
					c, _ := n.client(t, Options{Controllers: cluster.addresses})
					done := make(chan error)
					go func() { done <- call(t.Context(), c) }()
					time.Sleep(7 * time.Millisecond)
					begun := time.Now()
					cluster.fail(f.report, f.frozen...)
					if err := <-done; err != nil {
						t.Fatal(err)
					}
					within(t, begun, detection+200*time.Millisecond)
					synctest.Wait()
					if cluster.waiting.Load() != 0 {
						t.Error("requests of the monitor have outlived the call")
					}
					begun = time.Now()
					if _, err := c.Job(t.Context(), "j-1"); err != nil {
						t.Fatal(err)
					}
					within(t, begun, 0) // no delay proves that the next call skipped the unreachable controllers
				})
			})
		}
	}
}

func TestANewClientLeavesAControllerThatIsAlreadyUnreachable(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		cluster := newCluster(t, n, serveLong)
		cluster.fail(wire.Leader{ID: "c4", Term: 2, Silent: []string{"c1", "c2"}}, "c1", "c2")
		c, _ := n.client(t, Options{Controllers: cluster.addresses})
		begun := time.Now()
		if err := c.Kill(t.Context(), "j-1", "ann"); err != nil {
			t.Fatal(err)
		}
		within(t, begun, monitorAfter)
	})
}

// streamFor returns a handler that streams numbered lines for about d from any controller, and a
// function that reads and checks them.
func streamFor(t *testing.T, d time.Duration) (serve func(string, http.ResponseWriter, *http.Request), read func(*Client)) {
	out, want, _ := numbered(60)
	s := &streamer{out: out, every: d/60 + time.Microsecond}
	return func(_ string, w http.ResponseWriter, r *http.Request) { s.ServeHTTP(w, r) }, func(c *Client) {
		var got bytes.Buffer
		if _, _, err := c.Stream(t.Context(), "j-1", StreamOptions{Stdout: &got}); err != nil || got.String() != want {
			t.Errorf("%d of %d bytes: %v", got.Len(), len(want), err)
		}
	}
}

func TestAStreamMovesOnlyIfItsOwnControllerFails(t *testing.T) {
	for frozen, links := range map[string]int{"c1": 2, "c2": 1} {
		bubble(t, func(t *testing.T, n *network) {
			serve, read := streamFor(t, time.Minute)
			cluster := newCluster(t, n, serve)
			cluster.leader.ID = frozen
			c, seen := n.client(t, Options{Controllers: cluster.addresses})
			time.AfterFunc(5*time.Second, func() { cluster.fail(wire.Leader{ID: "c3", Term: 2, Silent: []string{frozen}}, frozen) })
			read(c)
			if got := cluster.requests(); len(got) != links || len(seen.all()) != links-1 {
				t.Errorf("%s frozen: connections to %v with the notices %v, want %d connections", frozen, got, seen.all(), links)
			}
		})
	}
}

func TestAStreamStaysAtASilentControllerIfNoOtherServesIt(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		serve, read := streamFor(t, time.Minute)
		cluster := newCluster(t, n, func(id string, w http.ResponseWriter, r *http.Request) {
			if id == "c1" {
				serve(id, w, r)
			} else {
				answerError(w, http.StatusServiceUnavailable, wire.CodeNoLeader)
			}
		})
		cluster.leader = wire.Leader{ID: "c2", Term: 1, Silent: []string{"c1"}}
		c, _ := n.client(t, Options{Controllers: cluster.addresses})
		read(c)
		if got := slices.DeleteFunc(cluster.requests(), func(id string) bool { return id != "c1" }); len(got) != 2 {
			t.Errorf("%d connections to c1, want 2", len(got))
		}
	})
}

func TestTheMonitorSendsFewRequests(t *testing.T) {
	atOnce := func(_ string, w http.ResponseWriter, _ *http.Request) {
		answerJSON(w, http.StatusOK, wire.Leader{ID: "c1", Term: 1})
	}
	for name, c := range map[string]struct {
		lasts       time.Duration
		addresses   int
		stale       bool
		leader      func(string, http.ResponseWriter, *http.Request) // nil uses the cluster's handler
		least, most int32                                            // expected range of leader polls per address
	}{
		"short call":            {lasts: 300 * time.Millisecond, addresses: 5},
		"one address":           {lasts: 100 * time.Second, addresses: 1},
		"stale reads":           {lasts: 100 * time.Second, addresses: 5, stale: true},
		"long call":             {lasts: 100 * time.Second, addresses: 5, least: 5, most: 5},
		"no waiting":            {lasts: 100 * time.Second, addresses: 5, leader: atOnce, least: 2, most: 22},
		"older controllers":     {lasts: 100 * time.Second, addresses: 5, leader: func(_ string, w http.ResponseWriter, r *http.Request) { http.NotFound(w, r) }, least: 2, most: 3},
		"a page of some server": {lasts: 100 * time.Second, addresses: 5, leader: func(string, http.ResponseWriter, *http.Request) {}, least: 2, most: 22},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *network) {
				serve, read := streamFor(t, c.lasts)
				cluster := newCluster(t, n, serve)
				if c.leader != nil {
					n.leader = func(id string, w http.ResponseWriter, r *http.Request) {
						cluster.asked.Add(1)
						c.leader(id, w, r)
					}
				}
				client, seen := n.client(t, Options{Controllers: cluster.addresses[:c.addresses], Stale: c.stale})
				var streams sync.WaitGroup
				for range 3 { // concurrent streams must not multiply the leader polls
					streams.Go(func() { read(client) })
				}
				streams.Wait()
				if got := cluster.asked.Load(); got < c.least*int32(c.addresses) || got > c.most*int32(c.addresses) {
					t.Errorf("%d requests to %d addresses, want %d to %d for each", got, c.addresses, c.least, c.most)
				}
				if len(seen.all()) > 0 {
					t.Errorf("notices: %v", seen.all())
				}
			})
		})
	}
}

func TestALongCallMovesFromAReplacedLeaderToTheNewOneAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		cluster := newCluster(t, n, serveLong)
		c, _ := n.client(t, Options{Controllers: cluster.addresses})
		done := make(chan error)
		go func() { done <- longCalls["stream"](t.Context(), c) }()
		synctest.Wait()
		begun := time.Now()
		cluster.fail(wire.Leader{ID: "c4", Term: 2}, "c1")
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		if took := time.Since(begun); took >= detection+confirmWithin {
			t.Errorf("the stream continued after %v, so it has waited for the former leader", took)
		}
		if got := cluster.requests(); !slices.Equal(got, []string{"c1", "c4"}) {
			t.Errorf("connections to %v, want c1 and c4", got)
		}
	})
}
