package web

import (
	"strings"
	"testing"

	"rcd/wire"
)

func TestAnUnknownTimeOfContactIsNotShown(t *testing.T) {
	bodies := busyNode()
	bodies["/v1/hosts"] = []wire.Host{{Name: "node", State: wire.HostUnreachable, LastContactUnknown: true}}
	job := bodies["/v1/jobs/j-1"].(wire.JobView)
	job.NoContactSince, job.LastContactUnknown = &now, true
	bodies["/v1/jobs/j-1"] = job
	b := open(t, &fakeAPI{bodies: bodies}, false)
	for path, want := range map[string]string{
		"/cluster": `"last contact">unknown<`, "/hosts/node": "Last contact</dt><dd>unknown<", "/jobs/j-1": "No contact with the host. ",
	} {
		if _, page := b.get(path); !strings.Contains(page, want) {
			t.Errorf("%s lacks %q", path, want)
		}
	}
}

func TestPagesSayWhenAServiceCannotBeCalled(t *testing.T) {
	for _, c := range []struct{ hostAway, noLeader bool }{{true, false}, {false, true}, {false, false}} {
		s := wire.Service{Name: "qwen", State: "ready", Job: "j-1", JobState: "running", NoContact: c.hostAway}
		bodies := lab(1, 1, 1)
		bodies["/v1/services"], bodies["/v1/services/qwen"] = wire.ServiceList{Services: []wire.Service{s}}, s
		want := []string{`good">ready<`, "!cannot be called"}
		if c.hostAway || c.noLeader {
			want = []string{`warn">ready (no contact)<`, "cannot be called"}
		}
		if c.noLeader {
			bodies["/v1/raft/status"] = wire.RaftStatus{Node: "c1"}
		}
		b := open(t, &fakeAPI{bodies: bodies, noLeader: c.noLeader}, false)
		for _, path := range []string{"/", "/services", "/services/qwen"} {
			b.shows(path, 200, want...)
		}
	}
}
