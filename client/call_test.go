package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"rcd/internal/net/pki"
	"rcd/wire"
)

func TestDeadFirstAddressCostsUnder300ms(t *testing.T) {
	for name, dead := range map[string]dialFunc{"refuses": refuse, "swallows": swallow} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *network) {
				n.put("a:1", dead)
				n.serve(t, "b:1", "c2", isAdmin)
				c, _ := n.client(t, Options{})
				begun := time.Now()
				who, err := c.Whoami(t.Context())
				if err != nil || who.Role != "admin" {
					t.Fatalf("%+v, error %v", who, err)
				}
				within(t, begun, 300*time.Millisecond)
				begun = time.Now()
				if _, err := c.Whoami(t.Context()); err != nil {
					t.Fatal(err)
				}
				within(t, begun, 0)
				if got := n.dialled("a:1"); got != 1 {
					t.Fatalf("the dead node was dialled %d times, want once: the good one is remembered", got)
				}
			})
		})
	}
}

func TestStoppedNodeDoesNotBlockACall(t *testing.T) {
	for name, stopped := range map[string]func(*testing.T, *network){
		"silent after the request": func(t *testing.T, n *network) { n.serve(t, "a:1", "c1", hang) },
		"reads nothing":            func(t *testing.T, n *network) { n.put("a:1", mute) },
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *network) {
				stopped(t, n)
				n.serve(t, "b:1", "c2", func(w http.ResponseWriter, r *http.Request) {
					if r.Method == http.MethodGet {
						isAdmin(w, r)
					}
				})
				c, _ := n.client(t, Options{})
				begun := time.Now()
				if _, err := c.Whoami(t.Context()); err != nil {
					t.Fatal(err)
				}
				within(t, begun, 1500*time.Millisecond)

				c, _ = n.client(t, Options{})
				begun = time.Now()
				if err := c.Kill(t.Context(), "j-1", "ann"); err != nil {
					t.Fatal(err)
				}
				within(t, begun, 3*time.Second)
			})
		})
	}
}

func TestCallWaitsForTheSlowResponseOfTheOnlyLiveNode(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		var asked atomic.Int32
		n.serve(t, "a:1", "c1", func(w http.ResponseWriter, r *http.Request) {
			asked.Add(1)
			time.Sleep(5 * time.Second) // looks for a leader
			isAdmin(w, r)
		})
		c, _ := n.client(t, Options{})
		if _, err := c.Whoami(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := asked.Load(); got != 1 {
			t.Fatalf("asked %d times, want once", got)
		}
	})
}

// ledger simulates a cluster in which each request ID has one effect.
type ledger struct {
	mu      sync.Mutex
	effects map[string]int
	bodies  []string
	keys    []string
}

func (l *ledger) record(r *http.Request) {
	body, _ := io.ReadAll(r.Body)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.effects == nil {
		l.effects = map[string]int{}
	}
	key := r.Header.Get(wire.HeaderRequestID)
	if l.effects[key] == 0 {
		l.effects[key]++
	}
	l.keys, l.bodies = append(l.keys, key), append(l.bodies, string(body))
}

// TestSlowReplacementOfTheCAIsRequestedOnce: a controller needs a second of its processor for it.
func TestSlowReplacementOfTheCAIsRequestedOnce(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		var asked atomic.Int32
		for address, id := range map[string]string{"a:1": "c1", "b:1": "c2", "c:1": "c3"} {
			n.serve(t, address, id, func(w http.ResponseWriter, _ *http.Request) {
				asked.Add(1)
				time.Sleep(5 * time.Second)
				_, _ = io.WriteString(w, `{"pin":"cd34"}`)
			})
		}
		c, seen := n.client(t, Options{})
		if ca, err := c.RotateCA(t.Context()); err != nil || ca.Pin != "cd34" || asked.Load() != 1 || len(seen.all()) != 0 {
			t.Errorf("%+v, %v, %d requests, notices %v", ca, err, asked.Load(), seen.all())
		}
	})
}

func TestSubmitRetriesWithOneRequestID(t *testing.T) {
	lost := map[string]http.HandlerFunc{
		"no_leader":       func(w http.ResponseWriter, _ *http.Request) { answerError(w, 503, wire.CodeNoLeader) },
		"outcome_unknown": func(w http.ResponseWriter, _ *http.Request) { answerError(w, 504, wire.CodeOutcomeUnknown) },
		"halted":          func(w http.ResponseWriter, _ *http.Request) { answerError(w, 503, wire.CodeHalted) },
		"overloaded":      func(w http.ResponseWriter, _ *http.Request) { answerError(w, 503, wire.CodeOverloaded) },
		"dropped":         drop,
		"cut in the answer": func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Content-Length", "1000")
			w.WriteHeader(201)
			_, _ = io.WriteString(w, `{"id":"j-1"`)
			panic(http.ErrAbortHandler)
		},
		"proxy": func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(502) },
	}
	for name, fail := range lost {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *network) {
				var l ledger
				var asked atomic.Int32
				h := func(w http.ResponseWriter, r *http.Request) {
					l.record(r)
					if asked.Add(1) < 5 {
						fail(w, r)
						return
					}
					answerJSON(w, 201, wire.Job{ID: "j-1", State: "queued"})
				}
				n.serve(t, "a:1", "c1", h)
				n.serve(t, "b:1", "c2", h)
				c, _ := n.client(t, Options{Token: "secret"})
				job, err := c.Submit(t.Context(), SubmitOptions{DeviceID: "box:gpu0", Command: []string{"true"}, Submitter: "ann"})
				if err != nil || job.ID != "j-1" {
					t.Fatalf("job %v, error %v", job, err)
				}
				if len(l.effects) != 1 || len(l.keys) < 5 || l.keys[0] == "" {
					t.Fatalf("request IDs %q, want the same one in each of at least 5 tries", l.keys)
				}
				for _, body := range l.bodies {
					if body != l.bodies[0] || body == "" {
						t.Fatalf("bodies differ: %q", l.bodies)
					}
				}
			})
		})
	}
}

func TestRejectionIsNotRetried(t *testing.T) {
	for _, status := range []int{400, 401, 403, 404, 409, 413, 422, 429, 500} {
		bubble(t, func(t *testing.T, n *network) {
			var asked atomic.Int32
			h := func(w http.ResponseWriter, _ *http.Request) {
				asked.Add(1)
				answerError(w, status, "some_code")
			}
			n.serve(t, "a:1", "c1", h)
			n.serve(t, "b:1", "c2", h)
			c, _ := n.client(t, Options{})
			_, err := c.Submit(t.Context(), SubmitOptions{Submitter: "ann"})
			wantCode(t, err, status, "some_code")
			if asked.Load() != 1 {
				t.Fatalf("status %d: asked %d times, want once", status, asked.Load())
			}
		})
	}
}

func TestOverloadedIsNotRetriedAtOnceOnOtherNodes(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		var asked atomic.Int32
		h := func(w http.ResponseWriter, r *http.Request) {
			if asked.Add(1) < 4 {
				answerError(w, 503, wire.CodeOverloaded)
				return
			}
			isAdmin(w, r)
		}
		for _, a := range []string{"a:1", "b:1", "c:1"} {
			n.serve(t, a, a, h)
		}
		c, _ := n.client(t, Options{})
		begun := time.Now()
		if _, err := c.Whoami(t.Context()); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(begun); took < 3*overloadPauseMin {
			t.Fatalf("three tries at an overloaded leader within %v", took)
		}
	})
}

func TestAnAbsentHostIsNotBlamedOnTheControllers(t *testing.T) {
	failures := []Failure{
		{Address: "a:1", Err: errnoRefused},
		{Address: "b:1", Err: &APIError{Code: wire.CodeNotReady, Message: "host far of j-3 is not connected to the leader; try again, the job is not affected"}},
	}
	notice := Notice{Kind: NoticeWaiting, Failures: failures, RetryTimeout: time.Minute}
	if got, want := notice.String(), "host far is not connected; retrying for up to 1m"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	text := (&OutageError{Failures: failures, Waited: time.Minute}).Error()
	if !strings.Contains(text, "host far is not connected; retried for 1m") || !strings.HasSuffix(text, "rc hosts") {
		t.Errorf("the error does not name the host, or rc hosts: %s", text)
	}
}

func TestOutageErrorAfterTheRetryTimeout(t *testing.T) {
	t.Run("comes back", func(t *testing.T) {
		bubble(t, func(t *testing.T, n *network) {
			c, seen := n.client(t, Options{})
			go func() {
				time.Sleep(25 * time.Second)
				n.serve(t, "c:1", "c3", isAdmin)
			}()
			if _, err := c.Whoami(t.Context()); err != nil {
				t.Fatal(err)
			}
			if got := seen.all(); len(got) != 1 || got[0].Kind != NoticeWaiting || !strings.Contains(got[0].String(), "http://a:1: connection refused") {
				t.Fatalf("notices %v, want one that names the addresses", got)
			}
		})
	})
	t.Run("does not", func(t *testing.T) {
		bubble(t, func(t *testing.T, n *network) {
			n.put("b:1", swallow)
			n.serve(t, "c:1", "", func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(502) })
			c, _ := n.client(t, Options{})
			begun := time.Now()
			_, err := c.Whoami(t.Context())
			within(t, begun, DefaultRetryTimeout)
			if !errors.Is(err, ErrUnreachable) || errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("error %v, want ErrUnreachable and no deadline of the caller's", err)
			}
			want := "unreachable: no controller responded within 30s\n" +
				"  http://a:1: connection refused\n" +
				"  http://b:1: no response within 6s\n" +
				"  http://c:1: HTTP 502 from a server that is not a controller\n" +
				"Check that the controllers are running (rcd serve) and that RC_CONTROLLER contains their addresses."
			if got := err.Error(); got != want {
				t.Fatalf("text\n%s\nwant\n%s", got, want)
			}
		})
	})
}

// TestFailuresThatARetryCannotChangeEndTheCall: unless another node may still respond.
func TestFailuresThatARetryCannotChangeEndTheCall(t *testing.T) {
	failing := func(err error) dialFunc {
		return func(context.Context) (net.Conn, error) { return nil, &net.OpError{Op: "dial", Err: err} }
	}
	for name, err := range map[string]error{
		"another cluster": pki.ErrNotMember, "socket of another user": syscall.EACCES, "unknown CA": &tls.CertificateVerificationError{Err: x509.UnknownAuthorityError{}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *network) {
				for _, address := range []string{"a:1", "b:1", "c:1"} {
					n.put(address, failing(err))
				}
				c, _ := n.client(t, Options{})
				begun := time.Now()
				_, err := c.Whoami(t.Context())
				var outage *OutageError
				if !errors.As(err, &outage) || !strings.Contains(outage.Hint(), "rc login") {
					t.Errorf("%v", err)
				}
				within(t, begun, 0)
				n.put("b:1", refuse)
				c, _ = n.client(t, Options{})
				begun = time.Now()
				if _, err := c.Whoami(t.Context()); err == nil || time.Since(begun) < DefaultRetryTimeout {
					t.Errorf("%v after %v", err, time.Since(begun))
				}
			})
		})
	}
}

func TestOutageErrorReportsAnUnknownOutcome(t *testing.T) {
	noLeader := func(w http.ResponseWriter, r *http.Request) { answerError(w, 503, wire.CodeNoLeader) }
	for name, tc := range map[string]struct {
		serve   http.HandlerFunc
		unknown bool
		code    string
	}{
		"refused by all":   {nil, false, "unreachable"},
		"no leader":        {noLeader, false, "no_leader"},
		"no leader for 5s": {slowly(noLeader), false, "no_leader"},
		"halted":           {func(w http.ResponseWriter, _ *http.Request) { answerError(w, 503, wire.CodeHalted) }, false, "halted"},
		"none, then lost":  {onceLost(slowly(noLeader)), true, "outcome_unknown"},
		"taken and lost":   {drop, true, "outcome_unknown"},
		"hangs":            {hang, true, "outcome_unknown"},
		"said to be so":    {func(w http.ResponseWriter, _ *http.Request) { answerError(w, 504, wire.CodeOutcomeUnknown) }, true, "outcome_unknown"},
		"overloaded again": {func(w http.ResponseWriter, _ *http.Request) { answerError(w, 503, wire.CodeOverloaded) }, false, "overloaded"},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *network) {
				if tc.serve != nil {
					n.serve(t, "b:1", "c2", tc.serve)
				}
				c, _ := n.client(t, Options{})
				err := c.Kill(t.Context(), "j-1", "ann")
				var outage *OutageError
				if !errors.As(err, &outage) || outage.Unknown != tc.unknown || outage.Code() != tc.code {
					t.Fatalf("error %v (unknown %v), want unknown %v with code %s", err, outage.Unknown, tc.unknown, tc.code)
				}
				if outage.RequestID == "" || (tc.unknown && !strings.Contains(err.Error(), outage.RequestID)) {
					t.Fatalf("request ID %q is not in %q", outage.RequestID, err)
				}
			})
		})
	}
}

// The transport repeats a request by itself if a reused connection is lost.
func TestOutcomeIsUnknownAfterAReusedConnectionWasLost(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		kill := onceLost(func(w http.ResponseWriter, _ *http.Request) { answerError(w, 503, wire.CodeNoLeader) })
		n.serve(t, "a:1", "c1", func(w http.ResponseWriter, r *http.Request) {
			if r.Method == http.MethodGet {
				isAdmin(w, r)
				return
			}
			kill(w, r)
		})
		c, _ := n.client(t, Options{})
		if _, err := c.Whoami(t.Context()); err != nil {
			t.Fatal(err)
		}
		var outage *OutageError
		if err := c.Kill(t.Context(), "j-1", "ann"); !errors.As(err, &outage) || !outage.Unknown {
			t.Errorf("%v", err)
		}
	})
}

// slowly is a node that waits for a leader before it responds. The retry timeout ends during
// this time.
func slowly(h http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(5 * time.Second)
		h(w, r)
	}
}

// onceLost drops the first request and forwards the others.
func onceLost(h http.HandlerFunc) http.HandlerFunc {
	var lost atomic.Bool
	return func(w http.ResponseWriter, r *http.Request) {
		if lost.CompareAndSwap(false, true) {
			drop(w, r)
			return
		}
		h(w, r)
	}
}

func TestRetryTimeoutDoesNotCancelAChangeInProgress(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		begun := time.Now()
		n.serve(t, "a:1", "c1", func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(5 * time.Second)
			if time.Since(begun) < DefaultRetryTimeout {
				answerError(w, 503, wire.CodeNoLeader)
			}
		})
		c, _ := n.client(t, Options{Controllers: []string{"a:1"}})
		if err := c.Kill(t.Context(), "j-1", "ann"); err != nil {
			t.Fatal(err)
		}
		within(t, begun, DefaultRetryTimeout+answerTimeout)
	})
}

func TestCallEndsWithItsContext(t *testing.T) {
	for name, put := range map[string]dialFunc{"refused": refuse, "swallowed": swallow, "mute": mute} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *network) {
				for _, a := range []string{"a:1", "b:1", "c:1"} {
					n.put(a, put)
				}
				c, _ := n.client(t, Options{})
				ctx, cancel := context.WithTimeout(t.Context(), 1234*time.Millisecond)
				defer cancel()
				begun := time.Now()
				_, err := c.Whoami(ctx)
				if !errors.Is(err, context.DeadlineExceeded) {
					t.Fatalf("error %v, want the context's", err)
				}
				within(t, begun, 1234*time.Millisecond)
			})
		})
	}
}

func TestIncompleteBodyTimesOut(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		var asked atomic.Int32
		n.serve(t, "a:1", "c1", func(w http.ResponseWriter, r *http.Request) {
			if asked.Add(1) > 1 {
				isAdmin(w, r)
				return
			}
			_, _ = io.WriteString(w, `{"ro`)
			w.(http.Flusher).Flush()
			<-r.Context().Done()
		})
		c, _ := n.client(t, Options{Controllers: []string{"a:1"}})
		begun := time.Now()
		if who, err := c.Whoami(t.Context()); err != nil || who.Role != "admin" {
			t.Fatalf("%+v, error %v", who, err)
		}
		within(t, begun, 6*time.Second)
	})
}

func TestConcurrentCalls(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		n.put("a:1", swallow)
		n.serve(t, "b:1", "c2", isAdmin)
		c, _ := n.client(t, Options{})
		for range 50 {
			go func() {
				if _, err := c.Whoami(t.Context()); err != nil {
					t.Error(err)
				}
			}()
		}
		synctest.Wait()
		time.Sleep(time.Second)
	})
}

func TestHaltedNodeIsSkipped(t *testing.T) {
	halted := func(w http.ResponseWriter, _ *http.Request) { answerError(w, 503, wire.CodeHalted) }
	bubble(t, func(t *testing.T, n *network) {
		n.serve(t, "a:1", "c1", halted)
		n.serve(t, "b:1", "c2", isAdmin)
		c, _ := n.client(t, Options{Notify: func(n Notice) { t.Errorf("unexpected notice: %s", n) }})
		begun := time.Now()
		if _, err := c.Whoami(t.Context()); err != nil {
			t.Fatal(err)
		}
		within(t, begun, 100*time.Millisecond)
	})
	heading := map[string]string{
		wire.CodeHalted:   "halted: all responding controllers have halted\n",
		wire.CodeNoLeader: "no_leader: the cluster has no leader; retried for 30s\n",
	}
	for code, other := range map[string]http.HandlerFunc{
		wire.CodeHalted:   halted,
		wire.CodeNoLeader: func(w http.ResponseWriter, _ *http.Request) { answerError(w, 503, wire.CodeNoLeader) },
	} {
		bubble(t, func(t *testing.T, n *network) {
			n.serve(t, "a:1", "c1", halted)
			n.serve(t, "b:1", "c2", other)
			n.serve(t, "c:1", "c3", halted)
			c, _ := n.client(t, Options{})
			_, err := c.Whoami(t.Context())
			var outage *OutageError
			if !errors.As(err, &outage) || outage.Code() != code {
				t.Fatalf("error %v, want %s", err, code)
			}
			if !strings.HasPrefix(err.Error(), heading[code]) {
				t.Errorf("%s: %v", code, err)
			}
		})
	}
}
