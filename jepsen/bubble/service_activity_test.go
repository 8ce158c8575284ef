package bubble

import (
	"net/http"
	"slices"
	"testing"
	"time"

	"rcd/client"
	"rcd/deploy/monitoring"
	"rcd/jepsen/rig"
	"rcd/wire"
)

func (s *served) shown(n *rig.Node, token string) *wire.Service {
	s.t.Helper()
	service, err := s.client(n.ID, token).Service(s.t.Context(), "m")
	must(s.t, err)
	return service
}

func TestEachControllerShowsWhyAProgramIsNotReady(t *testing.T) {
	withService(t, client.ServiceOptions{}, func(t *testing.T, s *served) {
		bob := s.join("client", "bob")
		for _, tt := range []struct {
			loading, unready string
			failingMS        int64
		}{{loading: "another port"}, {unready: "status 503", failingMS: 60_000}, {}} {
			s.box.SetUnready(wire.UnreadyJob{JobRef: s.box.Services()[0].JobRef, Cause: tt.loading + tt.unready, FailingMS: tt.failingMS})
			time.Sleep(5 * time.Second)
			for _, n := range s.ways() {
				own, other := s.shown(n, s.ann), s.shown(n, bob)
				if own.Loading != tt.loading || other.Loading != "" || other.Unready != tt.unready {
					t.Errorf("%+v: the owner sees %+v, and others %+v", tt, own, other)
				}
				status, err := s.client(n.ID, bob).Status(t.Context(), "")
				must(t, err)
				warns := slices.ContainsFunc(status.Problems, func(p wire.Problem) bool { return p.Code == wire.ProblemServiceUnready && p.Minor() })
				if want := tt.failingMS > 0; warns != want || (len(own.Warnings) > 0) != want {
					t.Errorf("%+v: problems %+v, warnings %q", tt, status.Problems, own.Warnings)
				}
			}
		}
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+s.leader().ID+":8080/metrics", nil)
		must(t, err)
		r.Header.Set("Authorization", "Bearer "+bob)
		if missing, err := monitoring.Missing(whole(s.http.RoundTrip(r)).body, "rc_service_"); err != nil || len(missing) > 0 {
			t.Errorf("the alert needs %q, %v", missing, err)
		}
	})
}

func TestScrapesNeitherCountNorWake(t *testing.T) {
	withService(t, client.ServiceOptions{YieldAfter: 10 * time.Second, Share: []string{"all"}}, func(t *testing.T, s *served) {
		bob, follower := s.join("client", "bob"), s.ways()[1]
		s.get(follower, bob, "m/echo?key=private").seen(t)
		_, err := s.rc.Submit(t.Context(), client.SubmitOptions{DeviceID: "box:gpu0", Command: []string{"train"}, Submitter: "bob"})
		must(t, err)
		for range 12 {
			s.get(follower, s.ann, "m/metrics")
			s.get(follower, s.ann, "m/metrics/?name=up")
			time.Sleep(5 * time.Second)
		}
		for _, n := range s.ways() {
			s.get(n, s.ann, "m/metrics").refused(t, 503, wire.CodeServiceUnavailable, "is sleeping")
			if last := s.shown(n, s.ann).LastRequest; last == nil || last.Caller != "bob" || last.Path != "/echo" {
				t.Errorf("the last request is %+v, want that of bob for /echo", last)
			}
			if last := s.shown(n, rig.AdminToken).LastRequest; last != nil {
				t.Errorf("an administrator sees %+v", last)
			}
		}
	})
}
