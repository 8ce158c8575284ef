package web

import (
	"strings"
	"testing"

	"rcd/wire"
)

func TestPagesStateTheHealthAndTheQuorumAsTheCLIDoes(t *testing.T) {
	missing := func(id string) wire.Problem {
		title := "controller " + id + " is unreachable"
		return wire.Problem{Code: wire.ProblemUnreachable, Controller: id, Headline: title, Message: title}
	}
	ofThree := func(reachable int) wire.Quorum { return wire.Quorum{Voters: 3, Reachable: reachable, Needed: 2} }
	fault := wire.Problem{Code: wire.ProblemQuarantined, Headline: "box0:gpu0 is out of service", Devices: []string{"box0:gpu0"}}
	for name, c := range map[string]struct {
		status wire.Status
		want   []string
	}{
		"healthy": {
			wire.Status{Health: wire.Healthy, Controllers: ofThree(3)},
			[]string{"Healthy", "tolerates 1 failure"},
		},
		"one controller is down": {
			wire.Status{Health: wire.Degraded, Controllers: ofThree(2), Problems: []wire.Problem{missing("c3"), fault}},
			[]string{"!Healthy", "one more failure stops the cluster", "Return to service"},
		},
		"a controller replays": {
			wire.Status{Health: wire.Degraded, Controllers: ofThree(3), Problems: []wire.Problem{{Code: wire.ProblemReplaying, Controller: "c2"}}},
			[]string{"!tolerates", "c2 is still replaying"},
		},
		"no quorum": {
			wire.Status{Health: wire.Unavailable, AgeMS: 7000, Controllers: ofThree(1), Problems: []wire.Problem{missing("c2"), missing("c3"), fault}},
			[]string{"!Healthy", "Unavailable", "a quorum needs 2", "c2 is unreachable", "c3 is unreachable", "!Return to service"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			bodies := lab(1, 1, 1)
			bodies["/v1/status"] = c.status
			want := append(c.want, c.status.Headline(), c.status.QuorumLine())
			open(t, &fakeAPI{bodies: bodies}, false).reads(map[string][]string{"/": want, "/cluster": want})
		})
	}
}

func TestTheClusterPageStatesWhyAControllerDoesNotWork(t *testing.T) {
	bodies := lab(1, 1, 1)
	bodies["/v1/raft/peers"] = wire.RaftPeers{Peers: []wire.RaftPeer{
		{ID: "c1", Self: true, Voter: true}, {ID: "c2", TooOld: true}, {ID: "c3", OtherCluster: true},
		{ID: "c4", Slow: true}, {ID: "c5", Reachable: true, Halted: "its table differs"},
	}}
	open(t, &fakeAPI{bodies: bodies}, false).reads(map[string][]string{
		"/cluster": {"c1 follower", "c2 too old", "c3 other cluster", "c4 unreachable (too slow", "c5 halted: its table differs"},
	})
}

func TestPagesStateAServiceAsTheCLIDoes(t *testing.T) {
	for want, s := range map[string]wire.Service{
		`warn">ready (probes fail)<`: {State: "ready", JobState: "running", Unready: "/health returns 500"},
		`warn">ready (no contact)<`:  {State: "ready", JobState: "running", NoContact: true},
		`good">ready<`:               {State: "ready", JobState: "running"},
		`plain">starting (queued)<`:  {State: "starting", JobState: "queued"},
		`plain">starting (loading)<`: {State: "starting", JobState: "running"},
	} {
		s.Name, s.Job = "qwen", "j-1"
		bodies := lab(1, 1, 1)
		bodies["/v1/services"], bodies["/v1/services/qwen"] = wire.ServiceList{Services: []wire.Service{s}}, s
		b := open(t, &fakeAPI{bodies: bodies}, false)
		for _, path := range []string{"/", "/services", "/services/qwen"} {
			b.shows(path, 200, want, ">"+s.StateText()+"<")
		}
		b.shows("/services", 200, s.Unready)
	}
}

func TestATypoInTheFilterOfTheLogLeavesTheClusterPageInPlace(t *testing.T) {
	const refusal = `unknown kind "jbo"; use one of: device, job`
	bodies := lab(1, 1, 1)
	bodies["/v1/raft/log"] = badRequest(refusal)
	b := open(t, &fakeAPI{bodies: bodies}, false)
	b.reads(map[string][]string{"/cluster?kind=jbo": {refusal, "c1 leader", "box0 ready", "!No matching entries"}})
	b.shows("/cluster?kind=jbo", 200, `name="kind" value="jbo"`)
}

func TestFormsAreShownOnlyToThoseWhoCanUseThem(t *testing.T) {
	const hold, link = `action="/holds"`, `href="/holds/new`
	for name, c := range map[string]struct {
		who      wire.Whoami
		noLeader bool
		mayHold  bool
	}{
		"client":          {who: wire.Whoami{Role: "client", Name: "bob"}, mayHold: true},
		"viewer":          {who: wire.Whoami{Role: "viewer", Name: "ann"}},
		"nameless client": {who: wire.Whoami{Role: "client"}},
		"no leader":       {who: wire.Whoami{Role: "admin", Name: "ann"}, noLeader: true},
	} {
		t.Run(name, func(t *testing.T) {
			bodies := lab(1, 1, 1)
			status := bodies["/v1/status"].(wire.Status)
			status.Devices = wire.DeviceCounts{Total: 1, Free: 1}
			bodies["/v1/whoami"], bodies["/v1/status"] = c.who, status
			bodies["/v1/devices/box0:gpu0/describe"] = wire.Describe{DeviceView: wire.DeviceView{Device: wire.Device{ID: "box0:gpu0", Host: "box0", State: "ready"}}}
			bodies["/v1/hosts/box0/drain"] = wire.DrainPlan{}
			if c.noLeader {
				bodies["/v1/raft/status"] = wire.RaftStatus{Node: "c1"}
			}
			b := open(t, &fakeAPI{bodies: bodies, noLeader: c.noLeader}, false)
			if c.mayHold {
				b.shows("/holds/new", 200, hold)
				b.shows("/devices/box0:gpu0", 200, link)
			} else {
				for _, path := range []string{"/", "/devices", "/devices/box0:gpu0", "/holds/new?device=box0:gpu0"} {
					b.shows(path, 200, "!"+hold, "!"+link)
				}
			}
			for _, path := range []string{"/", "/cluster", "/hosts/box0", "/hosts/box0/drain", "/devices/box0:gpu0", "/jobs/j-1"} {
				if _, page := b.get(path); strings.Contains(page, `method="post"`) {
					t.Errorf("%s has a form", path)
				}
			}
		})
	}
}
