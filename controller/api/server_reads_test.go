package api

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rcd/controller/api/auth"
	"rcd/controller/api/journal"
	"rcd/controller/turns"
	"rcd/model"
	"rcd/wire"
)

// occupy simulates an overloaded controller. For each given class of reads, another user takes the
// only permit that the test's limiter has, and holds it until release is called.
func (n *node) occupy(classes ...readClass) (release func()) {
	n.cluster.t.Helper()
	var releases []func(int64)
	for _, class := range classes {
		turn := n.config.Reads.limiters[class].Request("occupant", "", "")
		if err := turn.Wait(context.Background()); err != nil {
			n.cluster.t.Fatalf("a slot is still in use: %v", err)
		}
		releases = append(releases, turn.Release)
	}
	return func() {
		for _, release := range releases {
			release(0)
		}
	}
}

// unlimitedReads are the GET routes that are exempt from the limits on concurrent reads. Add a
// route only if it takes constant time or has another limit.
var unlimitedReads = []string{
	"/healthz", "/readyz", "/openapi.json", "/v1/ca", "/v1/leader", "/v1/whoami", "/v1/sign-in/{id}", "/v1/debug/profile",
	"/v1/jobs/{id}/attach", "/v1/jobs/{id}/tty/out", "/v1/jobs/{id}/save",
	"/v1/jobs/{id}/served", "/v1/jobs/{id}/bundle/{sum}", "/v1/jobs/{id}/results/{bundle}/{sum}", "/v1/hosts/{id}/unfetched/files",
}

func TestEveryReadWaitsForASlotAndIsThenRejected(t *testing.T) {
	for _, r := range newServer(Config{Logger: slog.New(slog.DiscardHandler)}, nil).routes() {
		pattern, isGet := strings.CutPrefix(r.pattern, "GET ")
		isRead := isGet || r.pattern == listVolumesRoute || r.pattern == listUnfetchedRoute
		if !isRead || slices.Contains(unlimitedReads, pattern) {
			if r.readClass() != exempt {
				t.Errorf("%s is limited", r.pattern)
			}
			continue
		}
		t.Run(r.pattern, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				n := c.nodes["c1"]
				n.submit(submitTrue)
				token := c.credential(r)
				method, path, body, headers := sample(r)
				if strings.HasSuffix(path, "/logs") || strings.HasSuffix(path, "/stream") {
					path += "?tail=1"
				}
				n.occupy(bulk, quick)
				begun := time.Now()
				resp, raw := n.do(method, path, token, body, headers...)
				wantError(t, resp, raw, http.StatusServiceUnavailable, wire.CodeOverloaded)
				if took := time.Since(begun); took >= time.Second {
					t.Errorf("rejected after %v, when clients have repeated the read", took)
				}
				if resp.Header.Get("Retry-After") == "" {
					t.Error("no Retry-After")
				}
			})
		})
	}
}

// wantAtOnce sends a request, and checks that it succeeds without any simulated time passing.
func (n *node) wantAtOnce(method, path, token, body string) {
	n.cluster.t.Helper()
	begun := time.Now()
	if resp, raw := n.do(method, path, token, body); resp.StatusCode >= 300 || time.Since(begun) > 0 {
		n.cluster.t.Errorf("%s %s: %d %s after %v, want success without a wait", method, path, resp.StatusCode, raw, time.Since(begun))
	}
}

func TestJobsCanBeControlledWhileReadsAreRejected(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c1"]
		n.submit(submitTrue)
		n.occupy(bulk)
		for _, path := range []string{"/v1/jobs/j-1", "/v1/status", "/v1/raft/status", "/v1/raft/peers", "/metrics"} {
			n.wantAtOnce("GET", path, clientToken, "")
		}
		n.occupy(quick)
		for _, path := range []string{"/v1/leader", "/v1/whoami", "/healthz", "/readyz"} {
			n.wantAtOnce("GET", path, clientToken, "")
		}
		n.wantAtOnce("POST", "/v1/jobs", clientToken, submitTrue)
		n.wantAtOnce("POST", "/v1/jobs/j-1/kill", clientToken, `{"submitter":"ann@box"}`)
		c.nodes["c2"].wantAtOnce("POST", "/v1/jobs/j-2/kill", adminToken, `{}`)
	})
}

func TestAForwardedReadWaitsForASlotOfTheLeader(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		c.nodes["c1"].occupy(bulk)
		resp, raw := c.nodes["c2"].do("POST", "/v1/volumes:list", adminToken, `{"all_users":true}`)
		wantError(t, resp, raw, http.StatusServiceUnavailable, wire.CodeOverloaded)
	})
}

// stall sends a GET request and leaves the response body unread.
func (n *node) stall(path, token string) *http.Response {
	n.cluster.t.Helper()
	resp, err := n.try(context.Background(), "GET", path, token, "")
	if err != nil {
		n.cluster.t.Fatal(err)
	}
	n.cluster.t.Cleanup(func() { _ = resp.Body.Close() })
	return resp
}

func TestAWaitingReadHasNoSlot(t *testing.T) {
	for name, wait := range map[string]func(c *cluster, n *node){
		"for a change": func(c *cluster, n *node) {
			n.waits("/v1/state?index=" + c.at())
			n.waits("/v1/jobs/j-1?index=" + c.at())
		},
		"for a leader": func(c *cluster, n *node) {
			c.lead("")
			for _, path := range []string{"/v1/state", "/v1/jobs/j-1", "/v1/status", "/v1/why/j-1"} {
				n.waits(path)
			}
		},
		"for events":    func(_ *cluster, n *node) { n.waits(pathEvents) },
		"for more logs": func(c *cluster, n *node) { c.spool(1).print("line\n"); n.waits("/v1/jobs/j-1/logs?tail=1") },
		"for a host":    func(c *cluster, n *node) { c.spool(1).goAway(); n.waits("/v1/jobs/j-1/logs?tail=1") },
		"for its client": func(c *cluster, n *node) {
			n.submit(submitLarge)
			for _, path := range []string{"/v1/state", "/v1/jobs/j-2", "/v1/backup", pathEvents + "?last_event_id=1"} {
				n.stall(path, adminToken)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				n := c.nodes["c1"]
				n.submit(submitTrue)
				c.start(1)
				wait(c, n)
				synctest.Wait()
				n.occupy(bulk, quick)()
			})
		})
	}
}

func TestALongPollNeedsASlotWhenItWakesUp(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c1"]
		response := n.waits("/v1/state?index=" + c.at())
		synctest.Wait()
		n.occupy(bulk)
		n.submit(submitTrue)
		if got := <-response; got.status != http.StatusServiceUnavailable {
			t.Errorf("%+v, want a rejection", got)
		}
	})
}

func TestAStreamWaitsForASlotWithoutLosingEvents(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c1"]
		resp := n.stall(pathEvents, clientToken)
		part := make([]byte, 64<<10)
		if _, err := resp.Body.Read(part); err != nil { // consume the stream's first message, which gives its position
			t.Fatal(err)
		}
		synctest.Wait()
		begun := time.Now()
		time.AfterFunc(4*readQueueWait, n.occupy(quick))
		n.submit(submitTrue)
		length, err := resp.Body.Read(part)
		if err != nil || !strings.Contains(string(part[:length]), "j-1") || time.Since(begun) != 4*readQueueWait {
			t.Errorf("%q, %v after %v; want the event when the slot is free", part[:length], err, time.Since(begun))
		}
	})
}

// submitLarge is a request body that submits a job with a 100 KB command, to make responses large.
var submitLarge = fmt.Sprintf(`{"selector":"rack=r3","command":["echo",%q],"submitter":"ann@box"}`, strings.Repeat("x", 100_000))

func TestStalledReadersHaveLimitedMemoryAndAreCutOff(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c1"]
		for range 20 {
			n.submit(submitLarge)
		}
		var buffered int64
		first := n.stall("/v1/jobs", clientToken)
		for resp := first; resp.StatusCode == http.StatusOK; resp = n.stall("/v1/jobs", clientToken) {
			if buffered += resp.ContentLength; buffered > turns.MaxUserBytes+first.ContentLength {
				t.Fatalf("the controller buffers %d bytes for one user", buffered)
			}
		}
		if buffered < turns.MaxUserBytes {
			t.Errorf("rejected with only %d bytes", buffered)
		}
		n.wantAtOnce("GET", "/v1/jobs", otherToken, "")
		n.wantAtOnce("GET", "/v1/ps", clientToken, "")

		time.Sleep(answerDeadline)
		n.wantAtOnce("GET", "/v1/jobs", clientToken, "")
		if _, err := io.ReadAll(first.Body); err == nil {
			t.Error("the stalled reader was not cut off")
		}
	})
}

func TestTheOverloadReportNamesTheUserOfTheTokens(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c1"]
		for _, secret := range []string{"rc_laptop", "rc_desktop"} {
			n.wantAtOnce("POST", "/v1/tokens", adminToken, `{"hash":"`+hashOf(secret)+`","name":"ann","role":"client"}`)
		}
		for _, name := range []string{"bob", "eve", "joe"} {
			n.wantAtOnce("GET", "/v1/explain?selector=rack&submitter="+name, clientToken, "")
		}
		n.occupy(bulk)
		n.do("GET", "/v1/state", "rc_laptop", "")
		n.do("GET", "/v1/ps", "rc_desktop", "")
		shared, _ := n.config.Access.Identify(clientToken)
		want := []UserReads{{"ann", 2, 2, 0}, {shared.Scope, 3, 0, 0}, {"occupant", 1, 0, 0}}
		if rejected, users := n.config.Reads.Overload(); rejected != 2 || !slices.Equal(users, want) {
			t.Errorf("%d rejected, %+v; want 2, %+v", rejected, users, want)
		}
	})
}

func TestAClientThatAcceptsNoProgressSignalKeepsNoSlot(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c1"]
		release := n.occupy(bulk)
		conn, err := n.api.dial(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		request := "GET /v1/state HTTP/1.1\r\nHost: c1\r\nConnection: Rc-Progress\r\nAuthorization: Bearer " + clientToken + "\r\n\r\n"
		if _, err := io.WriteString(conn, request); err != nil {
			t.Fatal(err)
		}
		time.Sleep(readQueueWait / 2)
		release()
		if resp, raw := n.do("GET", "/v1/state", otherToken, ""); resp.StatusCode != http.StatusOK {
			t.Errorf("another user: %d %s", resp.StatusCode, raw)
		}
	})
}

// slowPeers is a backend that counts its queries to the other controllers. Each takes one second.
type slowPeers struct {
	*node
	queries atomic.Int64
}

func (s *slowPeers) RaftPeers(ctx context.Context) []wire.RaftPeer {
	s.queries.Add(1)
	time.Sleep(time.Second)
	return s.node.RaftPeers(ctx)
}

func TestConcurrentStatusRequestsShareOneQueryOfTheControllers(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		backend := &slowPeers{node: c.nodes["c1"]}
		handler := New(*backend.config, backend)
		var requests sync.WaitGroup
		for range 50 {
			requests.Go(func() {
				r, w := httptest.NewRequest("GET", "/v1/status", nil), httptest.NewRecorder()
				r.Header.Set("Authorization", "Bearer "+clientToken)
				handler.ServeHTTP(w, r)
				if w.Code != http.StatusOK {
					t.Errorf("%d %s", w.Code, w.Body)
				}
			})
		}
		requests.Wait()
		if n := backend.queries.Load(); n != 1 {
			t.Errorf("%d queries, want 1", n)
		}
	})
}

func TestAHostIsNotAskedForARejectedRead(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		backend := &countedAttach{node: c.nodes["c1"]}
		backend.submit(submitTrue)
		c.start(1)
		backend.occupy(quick)
		r, w := httptest.NewRequest("GET", "/v1/jobs/j-1/gpus", nil), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer "+clientToken)
		New(*backend.config, backend).ServeHTTP(w, r)
		if asked := backend.streams.Load(); w.Code != http.StatusServiceUnavailable || asked != 0 {
			t.Errorf("status %d after %d requests to the host, want 503 after none", w.Code, asked)
		}
	})
}

// countedAttach is a backend that counts how many streams it opens to hosts.
type countedAttach struct {
	*node
	streams atomic.Int64
}

func (c *countedAttach) Attach(ctx context.Context, job *model.Job, offset int64, open wire.StreamOpen) (net.Conn, error) {
	c.streams.Add(1)
	return c.node.Attach(ctx, job, offset, open)
}

// slowLog is a backend that takes 10 ms to read one entry of its Raft log.
type slowLog struct{ *node }

func (s slowLog) RaftLog(since uint64, _ int) (LogPage, error) {
	time.Sleep(10 * time.Millisecond)
	return s.node.RaftLog(since, 1)
}

func TestALongSearchOfTheLogSharesItsSlot(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c1"]
		for range 100 {
			n.submit(submitTrue)
		}
		r, w := httptest.NewRequest("GET", "/v1/raft/log?job=j-100", nil), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer "+clientToken)
		var search sync.WaitGroup
		search.Go(func() { New(*n.config, slowLog{n}).ServeHTTP(w, r) })
		synctest.Wait()
		if resp, raw := n.do("GET", "/v1/ps", otherToken, ""); resp.StatusCode != http.StatusOK {
			t.Errorf("another user: %d %s", resp.StatusCode, raw)
		}
		search.Wait()
		if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), "j-100") {
			t.Errorf("the search: %d %s", w.Code, w.Body)
		}
	})
}

func TestALongListSharesItsSlotAndSignalsProgress(t *testing.T) {
	for path, show := range map[string]func(*view, *http.Request, auth.Identity) (any, error){"/v1/state": (*view).state, "/v1/ps": (*view).ps} {
		t.Run(path, func(t *testing.T) {
			inBubble(t, func(t *testing.T, c *cluster) {
				n := c.nodes["c1"]
				n.submit(submitTrue)
				s := newServer(*n.config, n)
				list := route{pattern: "GET " + path, show: func(v *view, r *http.Request, who auth.Identity) (any, error) {
					time.Sleep(readQueueWait / 2) // uses up the time slice
					return show(v, r, who)
				}}
				r, w := httptest.NewRequest("GET", path, nil), &signalRecorder{ResponseRecorder: httptest.NewRecorder()}
				r.Header.Set("Connection", "Rc-Progress")
				who, _ := n.config.Access.Identify(clientToken)
				ended := make(chan error, 1)
				go func() { ended <- s.limitReads(list, s.show(list))(&trackedWriter{ResponseWriter: w}, r, who) }()
				synctest.Wait()

				release := n.occupy(bulk)
				time.Sleep(readQueueWait + time.Millisecond)
				if len(ended) > 0 {
					t.Error("another user had to wait for the whole list")
				}
				release()
				if err := <-ended; err != nil || w.signals == 0 || !json.Valid(w.Body.Bytes()) {
					t.Errorf("%v after %d signals: %.100s; want a complete list after some signals", err, w.signals, w.Body)
				}
			})
		})
	}
}

// signalRecorder records a response, and counts the progress signals before it.
type signalRecorder struct {
	*httptest.ResponseRecorder
	signals int
}

func (s *signalRecorder) WriteHeader(status int) {
	if status == http.StatusProcessing {
		s.signals++
		return
	}
	s.ResponseRecorder.WriteHeader(status)
}

func TestASearchThatWaitsForTheJournalHasNoSlot(t *testing.T) {
	inBubble(t, func(t *testing.T, c *cluster) {
		n := c.nodes["c1"]
		n.runJournal(emptyDisk)
		n.submit(submitTrue)
		n.submit(submitTrue)
		n.restartWith(1)
		ctx, finish := context.WithCancel(t.Context())
		defer finish()
		for range 16 { // exceed the journal's limit on concurrent searches, so that the next one must wait
			go n.journal.reader.Read(ctx, journal.Query{First: 1, Last: c.index})(func(journal.Span) bool {
				<-ctx.Done()
				return false
			})
		}
		synctest.Wait()
		response := n.waits("/v1/why/j-1")
		synctest.Wait()
		n.wantAtOnce("GET", "/v1/ps", otherToken, "")
		finish()
		if got := <-response; got.status != http.StatusOK {
			t.Errorf("the search: %+v", got)
		}
	})
}
