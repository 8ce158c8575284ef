package client

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rcd/internal/net/overload"
	"rcd/internal/net/progress"
	"rcd/wire"
)

// queueFor is how long a busy controller keeps a read in its queue.
const queueFor = 900 * time.Millisecond

// queued makes a handler wait for d while it sends the client signs of progress, as a busy
// controller does for a request in its queue.
func queued(w http.ResponseWriter, r *http.Request, d time.Duration) {
	ctx, stop := progress.Signal(w, r)
	defer stop()
	for begun := time.Now(); time.Since(begun) < d && ctx.Err() == nil; progress.Report(ctx) {
		time.Sleep(50 * time.Millisecond)
	}
}

func answerOverloaded(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Retry-After", "1")
	answerError(w, http.StatusServiceUnavailable, wire.CodeOverloaded)
}

func (c *cluster) connections() (all int) {
	for _, address := range c.addresses {
		all += c.dialled(address)
	}
	return all
}

func TestACallToABusyControllerNeedsOneConnection(t *testing.T) {
	for rejections := range int32(triesPerNode) {
		bubble(t, func(t *testing.T, n *network) {
			var asked atomic.Int32
			cluster := newCluster(t, n, func(_ string, w http.ResponseWriter, r *http.Request) {
				if asked.Add(1) <= rejections {
					queued(w, r, queueFor)
					answerOverloaded(w, r)
					return
				}
				queued(w, r, queueFor+3*readHedge) // simulates a large response on a busy CPU
				isAdmin(w, r)
			})
			c, _ := n.client(t, Options{Controllers: cluster.addresses})
			if _, err := c.Whoami(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := cluster.connections(); got != 1 || asked.Load() != rejections+1 {
				t.Errorf("%d rejections: %d connections and %d requests, want 1 and %d", rejections, got, asked.Load(), rejections+1)
			}
		})
	}
}

func TestSlowHandshakesDoNotStartTheMonitor(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		cluster := newCluster(t, n, func(_ string, w http.ResponseWriter, r *http.Request) { isAdmin(w, r) })
		for _, address := range cluster.addresses {
			dial := n.at[address]
			n.put(address, func(ctx context.Context) (net.Conn, error) {
				time.Sleep(2 * time.Second)
				return dial(ctx)
			})
		}
		defer time.Sleep(time.Minute) // let the other dials finish
		c, _ := n.client(t, Options{Controllers: cluster.addresses})
		if _, err := c.Whoami(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got, requests := cluster.connections(), cluster.requests(); got > len(cluster.addresses) || len(requests) != 1 {
			t.Errorf("%d connections and requests to %v, want at most one connection to each controller, and one request", got, requests)
		}
	})
}

func TestACallLeavesABusyControllerThatFreezes(t *testing.T) {
	for name, after := range map[string]time.Duration{"in the queue": queueFor / 3, "in the pause": queueFor + 900*time.Millisecond} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *network) {
				cluster := newCluster(t, n, func(id string, w http.ResponseWriter, r *http.Request) {
					if id != "c1" {
						serveLong(id, w, r)
						return
					}
					queued(w, r, queueFor)
					answerOverloaded(w, r)
				})
				defer time.Sleep(time.Minute) // let the handler finish
				c, _ := n.client(t, Options{Controllers: cluster.addresses})
				done := make(chan error)
				go func() {
					_, err := c.Job(t.Context(), "j-1")
					done <- err
				}()
				time.Sleep(after)
				begun, most := time.Now(), detection+200*time.Millisecond
				if after > queueFor {
					most = queueFor + 2*time.Second - after + monitorAfter
				}
				cluster.fail(wire.Leader{ID: "c3", Term: 2, Silent: []string{"c1"}}, "c1")
				if err := <-done; err != nil {
					t.Fatal(err)
				}
				within(t, begun, most)
			})
		})
	}
}

func TestAWaitDoesNotReturnToABusyControllerThatHasBecomeSilent(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		cluster := newCluster(t, n, func(id string, w http.ResponseWriter, r *http.Request) {
			if id == "c1" {
				answerOverloaded(w, r)
			} else {
				serveLong(id, w, r)
			}
		})
		c, _ := n.client(t, Options{Controllers: cluster.addresses})
		time.AfterFunc(time.Millisecond, func() { cluster.fail(wire.Leader{ID: "c3", Term: 2}, "c1") })
		if err := longCalls["wait"](t.Context(), c); err != nil {
			t.Fatal(err)
		}
		if got := cluster.requests(); len(got) != 2 || got[1] == "c1" {
			t.Errorf("requests to %v, want c1 and another controller", got)
		}
	})
}

// rejections records when requests were rejected as overloaded.
type rejections struct {
	retryAfter string

	mu sync.Mutex // guards at
	at []time.Time
}

func (s *rejections) serve(_ string, w http.ResponseWriter, _ *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.at = append(s.at, time.Now())
	w.Header().Set("Retry-After", s.retryAfter)
	answerError(w, http.StatusServiceUnavailable, wire.CodeOverloaded)
}

func (s *rejections) pauses() (pauses []time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := 1; i < len(s.at); i++ {
		pauses = append(pauses, s.at[i].Sub(s.at[i-1]))
	}
	return pauses
}

func TestPausesAfterOverloadedGrowAndHonorRetryAfter(t *testing.T) {
	for header, requested := range map[string]time.Duration{"": 0, "1": time.Second, "7": 7 * time.Second, "86400": maxRetryAfter} {
		bubble(t, func(t *testing.T, n *network) {
			busy := &rejections{retryAfter: header}
			c, _ := n.client(t, Options{Controllers: newCluster(t, n, busy.serve).addresses})
			if _, err := c.Whoami(t.Context()); err == nil {
				t.Fatal("no error")
			}
			pauses, least := busy.pauses(), overloadPauseMin
			for i, pause := range pauses {
				if want := max(least, requested); pause < want || pause >= 2*want {
					t.Errorf("Retry-After %q: pause %d is %v, want %v to %v", header, i, pause, want, 2*want)
				}
				least = min(2*least, overloadPauseMax)
			}
			if len(pauses) < 2 || pauses[len(pauses)-1] == pauses[len(pauses)-2] {
				t.Errorf("Retry-After %q: pauses %v, want several with jitter", header, pauses)
			}
		})
	}
}

func TestHeartbeatsDoNotBackOffBeyondTheirSession(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		busy := &rejections{retryAfter: "30"}
		c, _ := n.client(t, Options{Controllers: newCluster(t, n, busy.serve).addresses})
		ctx, cancel := context.WithTimeout(t.Context(), 2*DefaultOverloadTimeout)
		defer cancel()
		if err := c.KeepSession(ctx, "j-1", SessionOptions{Timeout: 15 * time.Second}); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("the session has ended with %v", err)
		}
		if longest := slices.Max(busy.pauses()); longest > time.Second {
			t.Errorf("a pause of %v between two heartbeats", longest)
		}
	})
}

func TestOverloadHasItsOwnTimeoutAndError(t *testing.T) {
	for name, tc := range map[string]struct {
		options Options
		lasts   time.Duration
	}{
		"default":          {Options{}, DefaultOverloadTimeout},
		"stale":            {Options{Stale: true}, DefaultOverloadTimeout},
		"retry timeout":    {Options{RetryTimeout: 20 * time.Second}, 20 * time.Second},
		"overload timeout": {Options{RetryTimeout: time.Second, OverloadTimeout: time.Hour}, time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *network) {
				n.serve(t, "a:1", "c1", func(w http.ResponseWriter, _ *http.Request) { answerError(w, 503, wire.CodeNoLeader) })
				n.serve(t, "b:1", "c2", answerOverloaded)
				c, seen := n.client(t, tc.options)
				begun := time.Now()
				_, err := c.Whoami(t.Context())
				if took := time.Since(begun); took > tc.lasts || took < tc.lasts-2*overloadPauseMax {
					t.Errorf("gave up after %v, want about %v", took, tc.lasts)
				}
				outage, ok := errors.AsType[*OutageError](err)
				if !ok || outage.Code() != wire.CodeOverloaded || !strings.HasPrefix(outage.Message(), "the cluster is overloaded") {
					t.Errorf("error %v, want overloaded", err)
				}
				notices := seen.all()
				other := slices.ContainsFunc(notices, func(n Notice) bool { return n.Kind != NoticeOverloaded })
				if other || len(notices) == 0 || len(notices) > 1+int(tc.lasts/overloadNoticeEvery) {
					t.Errorf("notices %v, want one per minute about the overload", notices)
				}
			})
		})
	}
}

func TestAnOutageAfterOverloadEndsWithinTheRetryTimeout(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		stops := time.Now().Add(time.Minute)
		n.serve(t, "a:1", "c1", func(w http.ResponseWriter, r *http.Request) {
			if time.Now().Before(stops) {
				answerOverloaded(w, r)
			} else {
				drop(w, r)
			}
		})
		c, seen := n.client(t, Options{OverloadTimeout: -1})
		_, err := c.Whoami(t.Context())
		if outage, ok := errors.AsType[*OutageError](err); !ok || outage.Code() != codeUnreachable {
			t.Errorf("error %v, want unreachable", err)
		}
		within(t, stops, DefaultRetryTimeout+2*overloadPauseMax)
		if notices := seen.all(); len(notices) != 2 || notices[1].Kind != NoticeWaiting {
			t.Errorf("notices %v, want one about the overload and one about the outage", notices)
		}
	})
}

func TestStreamsAndWaitsOutlastAnyOverload(t *testing.T) {
	calls := map[string]func(context.Context, *Client) error{
		"array": func(ctx context.Context, c *Client) error {
			_, err := c.WaitArray(ctx, "a-1", nil)
			return err
		},
	}
	for _, name := range []string{"stream", "attach", "wait", "events"} {
		calls[name] = longCalls[name]
	}
	for name, call := range calls {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *network) {
				recovers := time.Now().Add(time.Hour)
				var dropped atomic.Bool
				cluster := newCluster(t, n, func(_ string, w http.ResponseWriter, r *http.Request) {
					switch {
					case time.Now().Before(recovers):
						answerOverloaded(w, r)
					case name == "array":
						answerJSON(w, http.StatusOK, wire.Array{ID: "a-1", State: wire.ArraySucceeded})
					case name == "events" && !dropped.Swap(true): // end the first stream before it has sent anything
					default:
						serveLong("c2", w, r)
					}
				})
				c, seen := n.client(t, Options{Controllers: cluster.addresses, RetryTimeout: time.Second, LongRetryTimeout: 10 * time.Second})
				if err := call(t.Context(), c); err != nil {
					t.Fatal(err)
				}
				if notices := seen.all(); len(notices) == 0 || notices[0].Kind != NoticeOverloaded {
					t.Errorf("notices %v, want one about the overload", notices)
				}
			})
		})
	}
}

func TestCallersChooseHowToBackOff(t *testing.T) {
	lookup := func(ctx context.Context) context.Context {
		ctx, cancel := overload.WithTimeout(ctx, 3*time.Second)
		time.AfterFunc(time.Hour, cancel)
		return ctx
	}
	const lasts = time.Minute
	for name, tc := range map[string]struct {
		with         func(context.Context) context.Context
		most         time.Duration
		fails, marks bool
	}{
		"lookup":   {with: lookup, most: lasts + 2*overloadPauseMax},
		"urgent":   {with: overload.Urgent, most: lasts + 2*overloadPauseMin, marks: true},
		"optional": {with: overload.Optional, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *network) {
				begun := time.Now()
				cluster := newCluster(t, n, func(_ string, w http.ResponseWriter, r *http.Request) {
					if marked := r.Header.Get(overload.Header) == overload.HeaderUrgent; marked != tc.marks {
						t.Errorf("marked as urgent: %t", marked)
					}
					if time.Since(begun) < lasts {
						answerOverloaded(w, r)
					} else {
						isAdmin(w, r)
					}
				})
				c, _ := n.client(t, Options{Controllers: cluster.addresses})
				if _, err := c.Whoami(tc.with(t.Context())); (err != nil) != tc.fails {
					t.Errorf("error %v, want one: %t", err, tc.fails)
				}
				within(t, begun, tc.most)
			})
		})
	}
}

// The client must move on even if the controller still answers polls for the leader. A controller
// that is replaying its Raft log behaves like that: it can name the leader, but cannot serve reads.
func TestACallMovesOnFromAControllerThatCannotServeIt(t *testing.T) {
	for name, tc := range map[string]struct {
		serve http.HandlerFunc
		most  time.Duration
	}{
		"no response": {hang, readHedge},
		"no leader":   {slowly(func(w http.ResponseWriter, _ *http.Request) { answerError(w, 503, wire.CodeNoLeader) }), readHedge},
		"not ready":   {func(w http.ResponseWriter, _ *http.Request) { answerError(w, 503, wire.CodeNotReady) }, 0},
		"overloaded":  {answerOverloaded, triesPerNode * 2 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *network) {
				cluster := newCluster(t, n, func(id string, w http.ResponseWriter, r *http.Request) {
					if id == "c1" {
						tc.serve(w, r)
					} else {
						isAdmin(w, r)
					}
				})
				defer time.Sleep(time.Minute) // let the handler finish
				cluster.leader.ID = "c3"
				c, _ := n.client(t, Options{Controllers: cluster.addresses})
				// The second call must not be delayed, because it starts at the controller that
				// served the first.
				for _, most := range []time.Duration{tc.most, 0} {
					begun := time.Now()
					if _, err := c.Whoami(t.Context()); err != nil {
						t.Fatal(err)
					}
					within(t, begun, most)
				}
			})
		})
	}
}

func TestProxyPassesOverloadedOn(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		var asked atomic.Int32
		cluster := newCluster(t, n, func(_ string, w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != pathHealth {
				asked.Add(1)
				answerOverloaded(w, r)
			}
		})
		c, _ := n.client(t, Options{Controllers: cluster.addresses})
		w := httptest.NewRecorder()
		c.Proxy().ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/state", nil))
		if asked.Load() != 1 || w.Header().Get("Retry-After") == "" || !strings.Contains(w.Body.String(), wire.CodeOverloaded) {
			t.Errorf("%d requests; response %d %v %s", asked.Load(), w.Code, w.Header(), w.Body)
		}
	})
}
