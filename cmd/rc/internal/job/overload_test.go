package job

import (
	"context"
	"encoding/json"
	"net"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/cli/config"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/local/mirror"
	"rcd/model"
	"rcd/wire"
)

// oneConnection is a listener that accepts a connection once.
type oneConnection struct{ conn net.Conn }

func (l *oneConnection) Accept() (conn net.Conn, err error) {
	if conn, l.conn = l.conn, nil; conn == nil {
		return nil, net.ErrClosed
	}
	return conn, nil
}

func (*oneConnection) Close() error   { return nil }
func (*oneConnection) Addr() net.Addr { return &net.TCPAddr{} }

// overloadedFor returns a tracker for tests in virtual time. For the duration lasts, its controller
// rejects requests as overloaded, and afterwards it responds with job. Submissions and /v1/whoami
// are never rejected. Neither is reading job itself if it is a hold with HeldAfter set.
func overloadedFor(t *testing.T, lasts time.Duration, follows bool, job wire.Job) *Tracker {
	t.Helper()
	recovers := time.Now().Add(lasts)
	serve := func(w http.ResponseWriter, r *http.Request) {
		var body any = struct {
			wire.JobView
			wire.JobList
		}{wire.JobView{Job: job}, wire.JobList{Jobs: []wire.Job{job}}}
		switch {
		case r.Method == http.MethodPost && r.URL.Path == "/v1/jobs":
			body = job
		case r.URL.Path == "/v1/whoami":
			body = wire.Whoami{Name: "ann"}
		case job.HeldAfter != "" && r.URL.Path == "/v1/jobs/"+job.ID:
		case time.Now().Before(recovers):
			w.WriteHeader(http.StatusServiceUnavailable)
			body = wire.Error{Code: wire.CodeOverloaded}
		}
		_ = json.NewEncoder(w).Encode(body)
	}
	return trackerOf(t, follows, serve)
}

// trackerOf returns a tracker for tests in virtual time, whose requests go to serve.
func trackerOf(t *testing.T, follows bool, serve http.HandlerFunc) *Tracker {
	t.Helper()
	conf := config.Config{Follows: follows, Env: func(string) string { return "" }}
	conf.Controllers = []string{"http://controller:1"}
	c, err := conf.NewClient(client.Options{Dial: func(context.Context, string, string) (net.Conn, error) {
		here, there := net.Pipe()
		_ = http.Serve(&oneConnection{there}, serve) // it returns after the one connection is accepted
		return here, nil
	}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	cluster := Cluster{Client: c, Config: conf, Now: time.Now}
	return cluster.Track(t.Context(), "ann")
}

func TestAFollowedJobOutlastsAnOverloadAtItsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := overloadedFor(t, 10*EndWait, false, wire.Job{ID: "j-1", State: "succeeded"})
		r.Job = &wire.Job{ID: "j-1", State: "running"}
		if err := r.AwaitEnd(); err != nil || r.Job.State != "succeeded" {
			t.Errorf("state %s, error %v", r.Job.State, err)
		}
	})
}

func TestOnlyCommandsThatFollowAJobRetryWithoutALimit(t *testing.T) {
	for follows, exit := range map[bool]int{true: failure.ExitOK, false: failure.ExitUnreachable} {
		synctest.Test(t, func(t *testing.T) {
			r := overloadedFor(t, time.Hour, follows, wire.Job{ID: "j-1"})
			if _, err := r.ResolveJob(t.Context(), "j-1"); failure.CodeOf(err) != exit || failure.IsOverload(err) == follows {
				t.Errorf("follows %t: error %v, want exit code %d", follows, err, exit)
			}
		})
	}
}

func TestLookupsBehindWarningsOutlastAnOverload(t *testing.T) {
	for name, lookup := range map[string]func(*Tracker) *wire.Job{
		"source of --from": func(r *Tracker) *wire.Job { j, _ := r.sourceJob("j-1"); return j },
		"array member":     func(r *Tracker) *wire.Job { return r.firstMember(r.ctx, &wire.Array{ID: "a-1"}) },
		"hold of --keep":   func(r *Tracker) *wire.Job { return r.liveHold(r.ctx, "j-1") },
	} {
		synctest.Test(t, func(t *testing.T) {
			if r := overloadedFor(t, time.Minute, false, wire.Job{ID: "j-1", State: "running"}); lookup(r) == nil {
				t.Errorf("%s: taken for absent", name)
			}
		})
	}
}

func TestRejectedListsDoNotHoldUpASubmission(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := overloadedFor(t, time.Hour, true, wire.Job{ID: "j-1"})
		begun := time.Now()
		if err := r.checkPlace(client.SubmitOptions{Selector: "vram"}); err != nil {
			t.Errorf("the check of the selector: %v", err)
		}
		await := r.findUnfinished(client.SubmitOptions{Volumes: model.Volumes{{Path: "out", Dir: "/out", Mode: model.VolumeOutputs}}})
		if _, err := await(); !failure.IsOverload(err) {
			t.Errorf("the list of unfinished jobs: error %v, want overloaded for a warning", err)
		}
		if took := time.Since(begun); took > adviceTimeout {
			t.Errorf("took %v, want at most %v", took, adviceTimeout)
		}
	})
}

func TestKillAllNamesAnOverload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := overloadedFor(t, time.Hour, false, wire.Job{})
		for id, err := range r.KillAll(t.Context(), []wire.JobRow{{ID: "j-2"}}, []string{"j-1", "j-2"}, client.KillOptions{Submitter: "ann"}) {
			if !failure.IsOverload(err) {
				t.Errorf("%s: error %v, want overloaded", id, err)
			}
		}
	})
}

func TestChecksOfFilesFailAfterALongOverload(t *testing.T) {
	for name, check := range map[string]func(*Tracker) error{
		"--from":       func(r *Tracker) error { return r.checkSourceVolumes([]string{"j-1"}, client.SubmitOptions{}) },
		"--resume":     func(r *Tracker) error { return r.checkSourceVolumes(nil, client.SubmitOptions{Resume: "j-1"}) },
		"edited files": func(r *Tracker) error { _, err := r.SubmittedAs(r.ctx, "j-2"); return err },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				if err := check(overloadedFor(t, time.Hour, false, wire.Job{ID: "j-2", HeldAfter: "j-1"})); !failure.IsOverload(err) {
					t.Errorf("error %v, want overloaded", err)
				}
			})
		})
	}
}

func TestSkippedChecksOfFilesAreReported(t *testing.T) {
	for id, check := range map[string]func(*Tracker){
		"j-1": func(r *Tracker) { r.nameUnfetched(client.SubmitOptions{}, []openJob{{Job: mirror.Job{ID: "j-1"}}}) },
		"a-1": (*Tracker).checkRepeatedArray,
		"j-2": func(r *Tracker) { r.warnOfUnsavedVolumes(r.ctx, "j-2") },
	} {
		t.Run(id, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := overloadedFor(t, time.Hour, false, wire.Job{})
				r.outgoing, r.Array = &mirror.Outgoing{}, &wire.Array{ID: "a-1"}
				var got string
				r.Events = func(e Event) { got += e.(Warning).String() }
				check(r)
				if !strings.Contains(got, "overloaded") || !strings.Contains(got, id) {
					t.Errorf("warning %q, want one about the overload and %s", got, id)
				}
			})
		})
	}
}

func TestAnOverloadDoesNotDropResumeFromAdvice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		failed := wire.Job{ID: "j-1", State: "failed", Work: &wire.Work{}}
		if r := overloadedFor(t, time.Minute, false, failed); !r.CanResume(r.ctx, "j-1") {
			t.Error("the suggested command would not resume from the checkpoint")
		}
	})
}
