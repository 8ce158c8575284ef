package bubble

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rcd/client"
	ctl "rcd/controller"
	"rcd/jepsen/rig"
	"rcd/raftnode"
	"rcd/wire"
)

// problemsWith returns the problems in s that have the given code.
func problemsWith(s *wire.Status, code string) []wire.Problem {
	return slices.DeleteFunc(slices.Clone(s.Problems), func(p wire.Problem) bool { return p.Code != code })
}

func (f *fleet) awaitHealth() {
	f.t.Helper()
	polling.True(f.t, "health", func() bool { time.Sleep(time.Second); return f.statusFrom(f.rc).Health == wire.Healthy })
}

// inFleetWithLog runs a scenario in a fleet whose Raft log already contains some entries. The
// scenario can call replay to restart controllers, which then apply their logs slowly until it
// calls finish.
func inFleetWithLog(t *testing.T, scenario func(t *testing.T, f *fleet, replay func(...*rig.Node), finish func())) {
	slow := map[string]*atomic.Int64{"c1": {}, "c2": {}, "c3": {}}
	inFleetFrom(t, 3, func(id string, _ *ctl.Config, deps *ctl.Deps) {
		deps.Replica = func(table raftnode.StateMachine) raftnode.StateMachine { return delayedTable{table, slow[id]} }
	}, func(t *testing.T, f *fleet) {
		for range 20 {
			f.submit()
		}
		finish := func() {
			for _, delay := range slow {
				delay.Store(0)
			}
		}
		defer finish()
		scenario(t, f, func(nodes ...*rig.Node) {
			for _, n := range nodes {
				f.stop(n)
			}
			for _, n := range nodes {
				slow[n.ID].Store(int64(10 * time.Second))
				f.restart(n)
			}
			time.Sleep(25 * time.Second)
		}, finish)
	})
}

// wantReplayError requires that a controller refuses a read because of a replay.
func (f *fleet) wantReplayError(n *rig.Node, path, code string) {
	f.t.Helper()
	response, body := f.get(n, path)
	var e wire.Error
	err := json.Unmarshal(body, &e)
	if err != nil || response.StatusCode != http.StatusServiceUnavailable || e.Code != code || !e.Replaying || !strings.Contains(e.Message, "(entry ") {
		f.t.Errorf("%s at %s: %s, want %s with the progress of a replay", path, n.ID, body, code)
	}
}

func TestStatusShowsAFollowerThatReplays(t *testing.T) {
	inFleetWithLog(t, func(t *testing.T, f *fleet, replay func(...*rig.Node), finish func()) {
		nodes := f.leaderFirst()
		replay(nodes[1])
		for _, n := range nodes {
			s := f.statusFrom(f.clientOf(n))
			if s.Health != wire.Degraded || len(s.Problems) != 1 || s.Problems[0].Code != wire.ProblemReplaying {
				t.Fatalf("%s: %+v", n.ID, s)
			}
			if p := s.Problems[0]; p.Controller != nodes[1].ID || p.Replay.Applied == 0 || p.Replay.Applied >= p.Replay.Target {
				t.Errorf("%s: %+v, %+v", n.ID, p, p.Replay)
			}
		}
		f.wantReplayError(nodes[1], "/readyz", wire.CodeNotReady)
		f.wantReplayError(nodes[1], "/v1/state", wire.CodeNoLeader)
		if _, scrape := f.get(nodes[1], "/metrics"); strings.Contains(string(scrape), "\nrc_raft_replay_remaining_entries 0\n") {
			t.Error("the metrics show no replay")
		}
		finish()
		f.awaitHealth()
	})
}

func TestStatusShowsTheReplayAfterARestartOfAllControllers(t *testing.T) {
	inFleetWithLog(t, func(t *testing.T, f *fleet, replay func(...*rig.Node), finish func()) {
		replay(f.nodes...)
		for _, n := range f.nodes {
			s := f.statusFrom(f.clientOf(n))
			if s.Health != wire.Unavailable || len(problemsWith(s, wire.ProblemReplaying)) != 3 || !strings.Contains(s.Problems[0].Message, "replayed") {
				t.Errorf("%s: %+v", n.ID, s)
			}
			f.wantReplayError(n, "/readyz", wire.CodeNotReady)
			f.wantReplayError(n, "/v1/state", wire.CodeNoLeader)
		}
		finish()
		f.awaitHealth()
	})
}

func TestCommandsAndPagesNameAReplayInsteadOfAMissingLeader(t *testing.T) {
	inFleetWithLog(t, func(t *testing.T, f *fleet, replay func(...*rig.Node), _ func()) {
		replay(f.nodes...)
		_, err := f.rc.Devices(t.Context())
		outage, ok := errors.AsType[*client.OutageError](err)
		if !ok || !outage.Replaying() || strings.Contains(err.Error(), "no leader") || strings.Contains(err.Error(), "quorum of the controllers") {
			t.Errorf("got %v, want a replay", err)
		}
		request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://c1:8080/jobs", nil)
		if err != nil {
			t.Fatal(err)
		}
		request.AddCookie(&http.Cookie{Name: "rc_token", Value: rig.AdminToken})
		response, err := (&http.Transport{DialContext: f.net.Dialer("desk"), DisableKeepAlives: true}).RoundTrip(request)
		if err != nil {
			t.Fatal(err)
		}
		page, err := io.ReadAll(response.Body)
		if err = errors.Join(err, response.Body.Close()); err != nil || !strings.Contains(string(page), "replaying") {
			t.Errorf("the dashboard does not name the replay: %v\n%s", err, page)
		}
	})
}

func TestARestartWithoutAQuorumIsNotReportedAsAReplay(t *testing.T) {
	inFleetWithLog(t, func(t *testing.T, f *fleet, replay func(...*rig.Node), _ func()) {
		f.stop(f.nodes[1])
		f.stop(f.nodes[2])
		replay(f.nodes[0])
		for _, path := range []string{"/readyz", "/v1/state", "/v1/status"} {
			if _, body := f.get(f.nodes[0], path); !strings.Contains(string(body), wire.CodeNoLeader) || strings.Contains(string(body), "replay") {
				t.Errorf("%s: %s", path, body)
			}
		}
	})
}

func TestOnlyElectionsAfterTimeoutsAreAProblem(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		elections := func() []wire.Problem { return problemsWith(f.statusFrom(f.rc), wire.ProblemElections) }
		restartAll := func() {
			for _, n := range f.leaderFirst() {
				f.stop(n)
				f.restart(n)
				time.Sleep(5 * time.Second)
			}
		}
		timeOut := func(times int) {
			for range times {
				leader := f.leader()
				f.net.Isolate(leader.ID)
				time.Sleep(5 * time.Second)
				f.net.Heal(leader.ID)
				time.Sleep(15 * time.Second)
			}
		}
		restartAll()
		for range 4 {
			if _, err := f.rc.TransferLeadership(t.Context(), ""); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		timeOut(2)
		if len(elections()) != 0 {
			t.Errorf("after planned changes and two timeouts: %+v", elections())
		}
		timeOut(1)
		if len(elections()) != 1 || f.statusFrom(f.rc).Health != wire.Degraded {
			t.Errorf("after three timeouts: %+v", f.statusFrom(f.rc))
		}
		if _, scrape := f.get(f.leader(), "/metrics"); !strings.Contains(string(scrape), `rc_raft_leader_changes_total{cause="silence"} 3`) {
			t.Errorf("the metrics do not count three timeouts:\n%s", scrape)
		}
		time.Sleep(wire.ElectionWindow)
		if len(elections()) != 0 {
			t.Errorf("much later: %+v", elections())
		}
		timeOut(3)
		restartAll()
		if len(elections()) != 0 {
			t.Errorf("after the elections were replayed from the log: %+v", elections())
		}
	})
}

func TestStatusDoesNotBlameTheNetworkForASlowController(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		nodes := f.leaderFirst()
		f.net.Limit(nodes[2].ID, 100)
		defer f.net.Limit(nodes[2].ID, 1<<30)
		for range 2 { // in the second round, the leader remembers the first round's timeout
			s := f.statusFrom(f.clientOf(nodes[0]))
			text, _ := json.Marshal(s.Problems)
			if s.Health != wire.Degraded || strings.Contains(string(text), "firewall") || strings.Contains(string(text), "remove") {
				t.Errorf("%s: %s", s.Health, text)
			}
		}
		f.net.Isolate(nodes[2].ID)
		if p := problemsWith(f.statusFrom(f.clientOf(nodes[0])), wire.ProblemUnreachable); len(p) != 1 || len(p[0].Alternatives) != 1 || p[0].Alternatives[0].Command != "rc raft remove "+nodes[2].ID {
			t.Errorf("a controller without power: %+v", p)
		}
	})
}
