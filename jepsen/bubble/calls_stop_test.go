package bubble

import (
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/client"
	"rcd/jepsen/rig"
	"rcd/wire"
)

func TestAControllerThatStopsGivesOpenRequestsFiveSeconds(t *testing.T) {
	withService(t, client.ServiceOptions{}, func(t *testing.T, s *served) {
		s.program.HandleFunc("/slow", func(http.ResponseWriter, *http.Request) { time.Sleep(3 * time.Second) })
		for _, tt := range []struct {
			name     string
			way      int
			hangs    bool
			from, to time.Duration
		}{
			{"the leader", 0, true, 5 * time.Second, 7 * time.Second},
			{"a follower", 1, false, 2 * time.Second, 4 * time.Second},
		} {
			stopped, other := s.ways()[tt.way], s.ways()[1-tt.way]
			var all sync.WaitGroup
			begin := func(n *rig.Node, path string, want int) {
				before := s.received.Load()
				all.Go(func() {
					if a := s.get(n, s.ann, path); a.status != want {
						t.Errorf("stop of %s: want %d for %s at %s, got %v", tt.name, want, path, n.ID, a)
					}
				})
				polling.True(t, "an open request", func() bool { return s.received.Load() > before })
			}
			if tt.hangs {
				begin(other, "m/hang", http.StatusBadGateway)
			}
			begin(other, "m/slow", http.StatusOK)
			begin(stopped, "m/slow", http.StatusOK)
			all.Go(func() {
				began := time.Now()
				err := stopped.Stop()
				if took := time.Since(began); err != nil || took < tt.from || took > tt.to {
					t.Errorf("the stop of %s took %v, want %v to %v; error %v", tt.name, took, tt.from, tt.to, err)
				}
			})
			time.Sleep(time.Millisecond)
			s.get(stopped, s.ann, "m/echo").refused(t, 503, wire.CodeNoLeader, "is stopping")
			if response, body := s.fleet.get(stopped, "/readyz"); response.StatusCode != http.StatusServiceUnavailable {
				t.Errorf("%s is ready while it stops: %s", tt.name, body)
			}
			s.get(other, s.ann, "m/echo").seen(t)
			all.Wait()
			s.restart(stopped)
			polling.True(t, "return of the controller", func() bool { return s.get(stopped, s.ann, "m/echo").status == http.StatusOK })
		}
	})
}

func TestARequestThatAHostHasRefusedArrivesOnceAndWhole(t *testing.T) {
	withService(t, client.ServiceOptions{}, func(t *testing.T, s *served) {
		for _, n := range s.ways() {
			before := s.received.Load()
			s.box.Serve(nil)
			time.AfterFunc(time.Second, func() { s.box.Serve(s.dial) })
			got := whole(s.open(n, s.ann, http.MethodPost, "m/echo", strings.NewReader("prompt"))).seen(t)
			if times := s.received.Load() - before; got.Body != "prompt" || times != 1 {
				t.Errorf("through %s, the program has received %q %d times", n.ID, got.Body, times)
			}
		}
	})
}

func TestWithoutAMajorityNoRequestIsServed(t *testing.T) {
	withService(t, client.ServiceOptions{}, func(t *testing.T, s *served) {
		last := s.leader()
		stream, err := s.open(last, s.ann, http.MethodGet, "m/ticks", nil)
		must(t, err)
		for _, n := range s.others(last) {
			s.stop(n)
		}
		if a := whole(stream, nil); a.status != 0 {
			t.Errorf("a response that was cut looks complete: %v", a)
		}
		s.get(last, s.ann, "m/echo").refused(t, 503, wire.CodeNoLeader, "")
		s.restart(s.others(last)[0])
		polling.True(t, "a response", func() bool { return s.get(last, s.ann, "m/echo").status == http.StatusOK })
		if starts := s.box.Starts(); len(starts) != 1 {
			t.Errorf("want one start of the program, got %v", starts)
		}
	})
}
