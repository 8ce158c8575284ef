package job

import (
	"encoding/json"
	"net/http"
	"path"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/model"
	"rcd/wire"
)

// sweepServer is a controller with the jobs of a shell loop, of which the first ones have finished.
type sweepServer struct {
	jobs     []wire.Job
	requests atomic.Int32
}

func (s *sweepServer) submit() mirror.Job {
	n := len(s.jobs) + 1
	s.jobs = append(s.jobs, wire.Job{
		ID: model.JobID(uint64(n)), State: model.JobQueued.String(), SubmittedAt: time.Now(), Command: []string{"train.py", strconv.Itoa(n)},
	})
	return mirror.JobOf(&s.jobs[n-1])
}

func (s *sweepServer) finish(n int) {
	for i := range n {
		s.jobs[i].State = model.JobSucceeded.String()
	}
}

func (s *sweepServer) serve(w http.ResponseWriter, r *http.Request) {
	s.requests.Add(1)
	var body any
	switch r.URL.Path {
	case "/v1/whoami":
		body = wire.Whoami{Name: "ann"}
	case "/v1/ps":
		var list wire.JobRows
		for i := range s.jobs {
			if j := &s.jobs[i]; !client.Terminal(j) {
				list.Rows = append(list.Rows, wire.JobRow{ID: j.ID})
			}
		}
		body = list
	case "/v1/jobs":
		pages, _ := strconv.Atoi(r.FormValue("pages"))
		body = wire.JobList{Jobs: s.jobs[max(len(s.jobs)-max(pages, 1)*latestJobs, 0):]}
	default:
		body = wire.JobView{Job: s.jobs[slices.IndexFunc(s.jobs, func(j wire.Job) bool { return j.ID == path.Base(r.URL.Path) })]}
	}
	_ = json.NewEncoder(w).Encode(body)
}

func TestASubmissionNeedsFewRequestsHoweverManyJobsPrecedeIt(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		var s sweepServer
		var all []mirror.Job
		for range 500 {
			all = append(all, s.submit())
		}
		u := &upload{generated: map[string]mirror.Generated{"base.pt": {}}, sentTo: func(*earlierJob, string) bool { return true }}
		check := func(when string, want int32) {
			t.Helper()
			r := trackerOf(t, false, s.serve)
			r.Detached = true
			s.requests.Store(0)
			if err := r.checkEarlier(t.Context(), client.SubmitOptions{Command: []string{"train.py", "0"}}, u, all, all, nil); err != nil {
				t.Fatal(err)
			}
			if got := s.requests.Load(); got > want {
				t.Errorf("%s: %d requests, want at most %d", when, got, want)
			}
		}
		check("with every job queued", 2)
		s.finish(300)
		check("after 300 jobs have finished", 3)
		check("again", 2)
		time.Sleep(2 * loopGap)
		check("in a new loop", 3)
		check("again in the new loop", 2)
	})
}

func TestAJobOnALostHostIsCheckedAgainLater(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	t.Setenv("HOME", t.TempDir())
	synctest.Test(t, func(t *testing.T) {
		var s sweepServer
		id := s.submit()
		s.finish(1)
		s.jobs[0].Work = &wire.Work{Unsaved: model.UnsavedHostLost.String()}
		u := &upload{generated: map[string]mirror.Generated{"base.pt": {}}, sentTo: func(*earlierJob, string) bool { return true }}
		r := trackerOf(t, false, s.serve)
		if err := r.checkEarlier(t.Context(), client.SubmitOptions{}, u, nil, []mirror.Job{id}, nil); err != nil {
			t.Fatal(err)
		}
		if r.isKnownHarmless(r.newSearch(client.SubmitOptions{}, u, nil), id) {
			t.Error("the job counts as harmless, although its host may return with a newer model")
		}
	})
}
