package api

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rcd/controller/api/auth"
	"rcd/internal/fair"
)

// SilentMembers implements Backend. It always reports the controller c3 as unreachable.
func (n *node) SilentMembers() ([]string, time.Duration) {
	n.mayPanic()
	return []string{"c3"}, time.Second
}

// leaderBackend is a fake Backend that implements only the methods that GET /v1/leader uses.
type leaderBackend struct {
	Backend
	leader  atomic.Pointer[Leader]
	changed chan struct{}
	silent  atomic.Pointer[[]string]
}

func (b *leaderBackend) Leader() Leader { return *b.leader.Load() }

func (b *leaderBackend) SilentMembers() ([]string, time.Duration) {
	return *b.silent.Load(), 700 * time.Millisecond
}

func (b *leaderBackend) set(l Leader, silent ...string) {
	old := b.changed
	b.changed = make(chan struct{})
	l.Changed = b.changed
	b.silent.Store(&silent)
	b.leader.Store(&l)
	if old != nil {
		close(old)
	}
}

func askLeader(s *server, query string) (string, error) {
	w := httptest.NewRecorder()
	err := s.leader(w, httptest.NewRequest(http.MethodGet, "/v1/leader?"+query, nil), auth.Identity{Scope: "ann"})
	return strings.TrimSpace(w.Body.String()), err
}

func TestARequestForTheLeaderWaitsForNews(t *testing.T) {
	follows, leads := Leader{ID: "c2", Term: 4}, Leader{ID: "c1", Term: 4, Self: true}
	for name, c := range map[string]struct {
		query  string
		before Leader
		change func(*leaderBackend) // if not nil, runs one second after the request begins
		want   string
		after  time.Duration
	}{
		"without a term":  {"", follows, nil, `{"leader":"c2","term":4}`, 0},
		"an earlier term": {"term=3", follows, nil, `{"leader":"c2","term":4}`, 0},
		"no change":       {"term=4&silent=c3", follows, nil, `{"leader":"c2","term":4}`, defaultWait},
		"a new leader":    {"term=4", follows, func(b *leaderBackend) { b.set(Leader{ID: "c3", Term: 5}) }, `{"leader":"c3","term":5}`, time.Second},
		"no leader":       {"term=4", follows, func(b *leaderBackend) { b.set(Leader{Term: 5}) }, `{"leader":"","term":0}`, defaultWait},
		"a silent follower": {"term=4", leads, func(b *leaderBackend) { b.silent.Store(&[]string{"c3"}) },
			`{"leader":"c1","term":4,"silent":["c3"]}`, 1400 * time.Millisecond},
		"a follower has returned": {"term=4&silent=c3", leads, nil, `{"leader":"c1","term":4}`, 0},
		"a former leader":         {"term=5&silent=c1", leads, nil, `{"leader":"c1","term":4}`, defaultWait},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := new(leaderBackend)
				b.set(c.before)
				if c.change != nil {
					time.AfterFunc(time.Second, func() { c.change(b) })
				}
				begun := time.Now()
				got, err := askLeader(newServer(Config{}, b), c.query)
				if took := time.Since(begun); err != nil || got != c.want || took < c.after || took > c.after+c.after/waitJitter {
					t.Errorf("%s after %v (%v), want %s after %v", got, took, err, c.want, c.after)
				}
			})
		})
	}
}

func TestRequestsForTheLeaderHaveSlotsOfTheirOwn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := new(leaderBackend)
		b.set(Leader{ID: "c2", Term: 4})
		s := newServer(Config{MaxConnections: 160}, b)
		var refused atomic.Int32
		for range 40 {
			go func() {
				if _, err := askLeader(s, "term=4"); err != nil {
					refused.Add(1)
				}
			}()
		}
		synctest.Wait()
		if got := refused.Load(); got != 32 {
			t.Errorf("%d of 40 requests were refused, want 32", got)
		}
		for i, slots := range []*fair.Slots{s.readers, s.waiters, s.submits} {
			if !slots.Acquire("ann") {
				t.Error("no slot is left in set " + strconv.Itoa(i))
			}
		}
		b.set(Leader{ID: "c3", Term: 5})
	})
}

func TestAClientThatStopsWaitingIsNoErrorInTheLog(t *testing.T) {
	var log strings.Builder
	b := new(leaderBackend)
	b.set(Leader{ID: "c2", Term: 4})
	s := newServer(Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}, b)
	ctx, leave := context.WithCancel(t.Context())
	leave()
	w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/v1/leader?term=4", nil)
	s.fail(w, r, s.leader(w, r, auth.Identity{Scope: "ann"}))
	if log.Len() > 0 {
		t.Errorf("the log has %s", &log)
	}
}
