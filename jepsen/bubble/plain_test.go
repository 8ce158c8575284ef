package bubble

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"rcd/jepsen/rig"
	"rcd/model"
)

// getPlain reads a response as plain bytes, like clients that cannot resume.
func (f *fleet) getPlain(n *rig.Node, path string) *reader {
	return f.plain(n, http.MethodGet, path, nil)
}

func (f *fleet) plain(n *rig.Node, method, path string, body io.Reader) *reader {
	r := &reader{done: make(chan error, 1)}
	transport := &http.Transport{DialContext: f.net.Dialer("desk")}
	request, err := http.NewRequest(method, "http://"+n.HTTP+path, body)
	if err != nil {
		f.t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+rig.AdminToken)
	go func() {
		defer transport.CloseIdleConnections()
		resp, err := transport.RoundTrip(request)
		if err == nil {
			_, err = io.Copy(r, resp.Body)
			resp.Body.Close()
		}
		r.done <- err
	}()
	return r
}

func TestPlainResponseContinuesWhenLeaderIsCut(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		stored, piped := f.run("box:gpu0"), f.runAs("box:gpu1", "pipe")
		old := f.leader()
		var through *rig.Node
		for _, n := range f.nodes {
			if n != old {
				through = n
			}
		}
		readers := map[uint64]*reader{
			stored: f.getPlain(through, "/v1/jobs/"+model.JobID(stored)+"/logs?follow=1"),
			piped:  f.getPlain(through, "/v1/jobs/"+model.JobID(piped)+"/tty/out"),
		}
		want := ""
		print := func(line string) {
			want += line
			for job, r := range readers {
				f.box.Print(job, line)
				polling.True(f.t, fmt.Sprintf("%q of job %d", line, job), func() bool { return r.String() == want })
			}
		}
		print("one\nhalf a li")
		f.net.Isolate(old.ID)
		print("ne\nthree\n")
		f.net.Heal(old.ID)
		time.Sleep(time.Minute)
		print("four\n")
		for job, r := range readers {
			f.box.Exit(job, 0)
			f.complete(r, want)
		}
	})
}

// The rc cp of the ancestor runs a job with a pipe, and sends and reads an archive in one plain
// request each.
func TestAncestorCopyIsCompleteWhenLeaderIsLost(t *testing.T) {
	heal := func(f *fleet, leader *rig.Node) { f.net.Heal(leader.ID) }
	for name, tt := range map[string]struct {
		throughLeader bool
		lose, back    func(f *fleet, leader *rig.Node)
	}{
		"the leader stops":      {lose: (*fleet).stop, back: (*fleet).restart},
		"the leader is cut off": {lose: func(f *fleet, leader *rig.Node) { f.net.Isolate(leader.ID) }, back: heal},
		"the client's controller loses leadership": {throughLeader: true, back: heal, lose: func(f *fleet, leader *rig.Node) {
			for _, n := range f.others(leader) {
				f.net.Cut(leader.ID, n.ID)
			}
			polling.True(f.t, "controller without leadership", func() bool { return !leader.Controller.Leader().Self })
			heal(f, leader)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inFleet(t, func(t *testing.T, f *fleet) {
				path := "/v1/jobs/" + model.JobID(f.runAs("box:gpu0", "pipe"))
				old := f.leader()
				through := old
				if !tt.throughLeader {
					through = f.others(old)[0]
				}
				archive, sent := io.Pipe()
				in, out := f.plain(through, http.MethodPost, path+"/tty/in", archive), f.getPlain(through, path+"/tty/out")
				want := ""
				send := func(lines int) {
					var part strings.Builder
					for i := range lines {
						fmt.Fprintf(&part, "%d of %d\n", i, lines)
					}
					want += part.String()
					_, _ = io.WriteString(sent, part.String()) // in returns the error
				}
				send(100_000)
				tt.lose(f, old)
				send(200_000)
				tt.back(f, old)
				send(100_000)
				sent.Close()
				f.complete(out, want)
				f.complete(in, "")
			})
		})
	}
}

// Clients of the ancestor know one controller and do not retry failed requests.
func TestClientOfOneControllerSurvivesLostLeader(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		hold, job := model.JobID(f.hold(time.Minute)), f.run("box:gpu1")
		old := f.leader()
		through := f.others(old)[0]
		events := f.plain(through, http.MethodGet, "/v1/events", nil)
		polling.True(f.t, "open stream of events", func() bool { return events.String() != "" })
		waiting := f.plain(through, http.MethodGet, fmt.Sprintf("/v1/jobs/%s?wait=2m&index=%d", model.JobID(job), f.status(old).LastLog), nil)
		time.Sleep(time.Second)
		f.net.Isolate(old.ID)
		heartbeat := f.plain(through, http.MethodPost, "/v1/jobs/"+hold+"/heartbeat", strings.NewReader(`{"submitter":"ann"}`))
		submit := f.plain(through, http.MethodPost, "/v1/jobs", strings.NewReader(`{"device_id":"box:gpu1","command":["next"],"submitter":"ann"}`))
		for what, r := range map[string]*reader{"heartbeat": heartbeat, "submit": submit} {
			if err := <-r.done; err != nil || strings.Contains(r.String(), `"error"`) {
				t.Errorf("%s: %v %s", what, err, r)
			}
		}
		f.box.Exit(job, 0)
		if err := <-waiting.done; err != nil || !strings.Contains(waiting.String(), `"succeeded"`) {
			t.Errorf("wait: %v %s", err, waiting)
		}
		polling.True(f.t, "job.ended event", func() bool { return strings.Contains(events.String(), `"succeeded"`) })
	})
}
