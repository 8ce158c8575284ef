package client

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/wire"
)

// life responds with the views of one job, one after the other; the last one repeats.
func life(views ...wire.JobView) http.HandlerFunc {
	var mu sync.Mutex
	return func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		if r.URL.Path != "/v1/jobs/j-1" {
			answerError(w, 404, wire.CodeNotFound)
			return
		}
		answerJSON(w, 200, views[0])
		if len(views) > 1 {
			views = views[1:]
		}
	}
}

func view(state string, position int) wire.JobView {
	return wire.JobView{Job: wire.Job{ID: "j-1", State: state}, QueuePosition: position}
}

func TestWatchQueuedReturnsACancelledJobWithoutError(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		n.serve(t, "a:1", "c1", life(view("queued", 1), view("killed", 0)))
		c, _ := n.client(t, Options{})
		job, err := c.WatchQueued(t.Context(), "j-1", func(*wire.JobView) {})
		if err != nil || job.State != "killed" {
			t.Fatalf("job %v, error %v", job, err)
		}
	})
}

func TestWaitsContinueAfterARestartOfTheCluster(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		n.serve(t, "a:1", "c1", life(view("queued", 1)))
		c, _ := n.client(t, Options{})
		go func() {
			time.Sleep(2 * time.Second)
			n.put("a:1", refuse)
			c.Close()
			time.Sleep(4 * time.Minute)
			n.serve(t, "b:1", "c2", life(view("running", 0), view("running", 0), view("succeeded", 0)))
		}()
		job, err := c.WatchQueued(t.Context(), "j-1", func(*wire.JobView) {})
		if err != nil || job.State != "running" {
			t.Fatalf("job %v, error %v", job, err)
		}
		if job, err = c.WaitTerminal(t.Context(), "j-1", 0); err != nil || job.State != "succeeded" {
			t.Fatalf("job %v, error %v", job, err)
		}
	})
}

func TestWaitTerminalErrorContainsJobAndLastState(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		n.serve(t, "a:1", "c1", life(view("assigned", 0)))
		c, _ := n.client(t, Options{})
		begun := time.Now()
		_, err := c.WaitTerminal(t.Context(), "j-1", 90*time.Second)
		within(t, begun, 90*time.Second)
		if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "j-1") || !strings.Contains(err.Error(), "assigned") {
			t.Fatalf("error %v", err)
		}
	})
}

func TestUnknownStateIsNotTerminal(t *testing.T) {
	for state, want := range map[string]bool{
		"queued": false, "assigned": false, "running": false, "paused-by-a-later-version": false,
		"succeeded": true, "failed": true, "killed": true, "lost": true,
	} {
		if got := Terminal(&wire.Job{State: state}); got != want {
			t.Errorf("Terminal(%s) = %v", state, got)
		}
	}
}

// A job that is submitted later must not make the prefix ambiguous.
func TestWaitWithAPrefixKeepsItsJob(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		asked := 0
		exact := life(view("queued", 1), view("running", 0), view("succeeded", 0))
		n.serve(t, "a:1", "c1", func(w http.ResponseWriter, r *http.Request) {
			switch {
			case r.URL.Path != "/v1/jobs/j-":
				exact(w, r)
			case asked > 0:
				answerError(w, 400, wire.CodeAmbiguous)
			default:
				asked++
				answerJSON(w, 200, view("queued", 1))
			}
		})
		c, _ := n.client(t, Options{})
		if job, err := c.WaitTerminal(t.Context(), "j-", 0); err != nil || job.State != "succeeded" {
			t.Fatalf("job %v, error %v", job, err)
		}
	})
}

// longPoll is a controller that responds after a change of the job, or after the wait.
type longPoll struct {
	mu    sync.Mutex
	index uint64
	state string
	news  chan struct{}
	asked []string
}

func newPatient() *longPoll { return &longPoll{index: 7, state: "queued", news: make(chan struct{})} }

func (p *longPoll) become(state string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.state, p.index = state, p.index+1
	close(p.news)
	p.news = make(chan struct{})
}

func (p *longPoll) requests() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Clone(p.asked)
}

func (p *longPoll) serve(w http.ResponseWriter, r *http.Request) {
	p.mu.Lock()
	p.asked = append(p.asked, r.URL.RequestURI())
	news, index := p.news, p.index
	p.mu.Unlock()
	wait, _ := time.ParseDuration(r.URL.Query().Get("wait"))
	if r.URL.Query().Get("index") == fmt.Sprint(index) {
		select {
		case <-news:
		case <-time.After(wait + wait/16):
		case <-r.Context().Done():
			return
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	w.Header().Set(wire.HeaderIndex, fmt.Sprint(p.index))
	answerJSON(w, 200, view(p.state, 0))
}

// The first node delays its response, which must cause neither a request to a second node nor a
// notice.
func TestWaitSeesAChangeAtOnceWithFewRequests(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		first, second := newPatient(), newPatient()
		n.serve(t, "a:1", "c1", first.serve)
		n.serve(t, "b:1", "c2", second.serve)
		c, seen := n.client(t, Options{})
		began := time.Now()
		time.AfterFunc(time.Minute, func() { first.become("running") })
		time.AfterFunc(time.Minute+10*time.Millisecond, func() { first.become("succeeded") })
		job, err := c.WaitTerminal(t.Context(), "j-1", 0)
		if err != nil || job.State != "succeeded" || time.Since(began) != time.Minute+10*time.Millisecond {
			t.Fatalf("%v, %v after %v", job, err, time.Since(began))
		}
		if asked := first.requests(); len(asked) > 15 || asked[0] != "/v1/jobs/j-1" || asked[1] != "/v1/jobs/j-1?index=7&wait=5s" {
			t.Errorf("%d requests: %q", len(asked), asked[:2])
		}
		if asked := second.requests(); len(asked) != 0 || len(seen.all()) != 0 {
			t.Errorf("the second node was asked %q, notices %v", asked, seen.all())
		}
	})
}

// The request asks the controller to wait for two minutes.
func TestLongWaitIsNotAnOutage(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		node := newPatient()
		n.serve(t, "a:1", "c1", node.serve)
		c, seen := n.client(t, Options{})
		_, index, err := c.StateSince(t.Context(), Since{Index: 7, Wait: 2 * time.Minute})
		if err != nil || index != 7 || len(node.requests()) != 1 || len(seen.all()) != 0 {
			t.Errorf("%v, %v, asked %q, notices %v", index, err, node.requests(), seen.all())
		}
	})
}

// A node fails or is stopped during a wait.
func TestWaitResumesAtItsIndexOnAnotherNode(t *testing.T) {
	for name, after := range map[string]struct {
		dialFunc
		longest time.Duration
	}{
		"dead":    {refuse, 100 * time.Millisecond},
		"stopped": {mute, lookWait + lookWait/16 + readHedge + 100*time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(t *testing.T, n *network) {
				gone := make(chan struct{})
				first, second := newPatient(), newPatient()
				n.serve(t, "a:1", "c1", func(w http.ResponseWriter, r *http.Request) {
					if r.URL.Query().Get("index") == "" {
						first.serve(w, r)
						return
					}
					<-gone
					if name == "stopped" {
						<-r.Context().Done()
					}
					panic(http.ErrAbortHandler)
				})
				n.serve(t, "b:1", "c2", second.serve)
				c, _ := n.client(t, Options{})
				var died time.Time
				time.AfterFunc(time.Second, func() {
					died = time.Now()
					n.put("a:1", after.dialFunc)
					second.become("succeeded")
					close(gone)
				})
				job, err := c.WaitTerminal(t.Context(), "j-1", 0)
				if err != nil || job.State != "succeeded" || time.Since(died) > after.longest {
					t.Fatalf("%v, %v after %v", job, err, time.Since(died))
				}
				if asked := second.requests(); asked[0] != "/v1/jobs/j-1?index=7&wait=5s" {
					t.Errorf("the next node was asked %q", asked)
				}
			})
		})
	}
}

func TestWaitPollsIfThereIsNoIndex(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		asked := 0
		n.serve(t, "a:1", "c1", func(w http.ResponseWriter, r *http.Request) {
			asked++
			state := "running"
			if asked > 20 {
				state = "failed"
			}
			answerJSON(w, 200, view(state, 0))
		})
		c, _ := n.client(t, Options{})
		began := time.Now()
		if job, err := c.WaitTerminal(t.Context(), "j-1", 0); err != nil || job.State != "failed" {
			t.Fatal(job, err)
		}
		if took := time.Since(began); took < 9*time.Second || took > 11*time.Second {
			t.Errorf("21 requests took %v", took)
		}
	})
}

func TestReadsWithSinceSendTheirIndex(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		var asked []string
		n.serve(t, "a:1", "c1", func(w http.ResponseWriter, r *http.Request) {
			asked = append(asked, r.URL.RequestURI())
			w.Header().Set(wire.HeaderIndex, "12")
			switch r.URL.Path {
			case "/v1/devices":
				answerJSON(w, 200, []wire.DeviceView{})
			case "/v1/jobs":
				answerJSON(w, 200, wire.JobList{NextCursor: "n"})
			default:
				answerJSON(w, 200, struct{}{})
			}
		})
		c, _ := n.client(t, Options{})
		since := Since{Index: 11, Wait: 90 * time.Second}
		var got []uint64
		note := func(index uint64, err error) {
			if err != nil {
				t.Error(err)
			}
			got = append(got, index)
		}
		_, index, err := c.DevicesSince(t.Context(), since)
		note(index, err)
		_, index, err = c.StateSince(t.Context(), since)
		note(index, err)
		_, index, err = c.StateSince(t.Context(), Since{Index: 11})
		note(index, err)
		_, index, err = c.StateSince(t.Context(), Since{Wait: time.Second})
		note(index, err)
		list, index, err := c.JobsSince(t.Context(), JobsOptions{Limit: 5, State: "queued", Cursor: "c"}, since)
		note(index, err)
		want := []string{
			"/v1/devices?index=11&wait=1m30s", "/v1/state?index=11&wait=1m30s", "/v1/state?index=11",
			"/v1/state", "/v1/jobs?cursor=c&index=11&limit=5&state=queued&wait=1m30s",
		}
		if !slices.Equal(asked, want) || !slices.Equal(got, []uint64{12, 12, 12, 12, 12}) || list.NextCursor != "n" {
			t.Errorf("asked %q\ngot %v", asked, got)
		}
	})
}

func TestEachJobReadsAllPages(t *testing.T) {
	bubble(t, func(t *testing.T, n *network) {
		n.serve(t, "a:1", "c1", func(w http.ResponseWriter, r *http.Request) {
			q := r.URL.Query()
			if q.Get("submitter") != "ann" || q.Get("limit") != "2" {
				answerError(w, 400, wire.CodeBadRequest)
				return
			}
			pages := map[string]wire.JobList{
				"":   {Jobs: []wire.Job{{ID: "j-5"}, {ID: "j-4"}}, NextCursor: "c4"},
				"c4": {Jobs: []wire.Job{{ID: "j-3"}, {ID: "j-2"}}, NextCursor: "c2"},
				"c2": {Jobs: []wire.Job{{ID: "j-1"}}},
			}
			answerJSON(w, 200, pages[q.Get("cursor")])
		})
		c, _ := n.client(t, Options{})
		var got []string
		all := func(job *wire.Job) bool { got = append(got, job.ID); return true }
		if err := c.EachJob(t.Context(), JobsOptions{Limit: 2, Submitter: "ann"}, all); err != nil || strings.Join(got, " ") != "j-5 j-4 j-3 j-2 j-1" {
			t.Errorf("%q %v", got, err)
		}
		got = nil
		some := func(job *wire.Job) bool { got = append(got, job.ID); return len(got) < 3 }
		if err := c.EachJob(t.Context(), JobsOptions{Limit: 2, Submitter: "ann"}, some); err != nil || len(got) != 3 {
			t.Errorf("%q %v", got, err)
		}
	})
}
