package bubble

import (
	"encoding/json"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	ctl "rcd/controller"
	"rcd/jepsen/rig"
	"rcd/wire"
)

// wantDiagnosis requires that a controller's response to a status request, whether a status or an
// error, reports that there is no leader. The message must contain all the given words, and must
// not blame a replay or a missing controller.
func (f *fleet) wantDiagnosis(n *rig.Node, words ...string) {
	f.t.Helper()
	_, body := f.get(n, "/v1/status")
	var status wire.Status
	var refusal wire.Error
	if err := json.Unmarshal(body, &status); err != nil {
		f.t.Fatal(err)
	}
	if err := json.Unmarshal(body, &refusal); err != nil {
		f.t.Fatal(err)
	}
	code, message := refusal.Code, refusal.Message
	if len(status.Problems) > 0 {
		code, message = status.Problems[0].Code, status.Problems[0].Message
	}
	if code != wire.CodeNoLeader || strings.Contains(string(body), "replay") || strings.Contains(message, "missing") {
		f.t.Fatalf("%s: want only a missing leader, got %s", n.ID, body)
	}
	for _, word := range words {
		if !strings.Contains(message, word) {
			f.t.Errorf("%s: %q is missing from %q", n.ID, word, message)
		}
	}
}

func TestStatusNamesTheSlowDisksThatFailElections(t *testing.T) {
	var write atomic.Int64
	inFleetOf(t, func(_ string, _ *ctl.Config, deps *ctl.Deps) {
		deps.BeforeRaftWrite = func() { time.Sleep(time.Duration(write.Load())) }
	}, func(t *testing.T, f *fleet) {
		defer write.Store(0)
		nodes := f.leaderFirst()
		write.Store(int64(2500 * time.Millisecond)) // too slow even for the longest timeout
		f.net.Isolate(nodes[0].ID)
		time.Sleep(20 * time.Second)
		slow := []string{"elections are failing", nodes[1].ID + " (2500 ms)", nodes[2].ID + " (2500 ms)"}
		f.wantDiagnosis(nodes[1], slow...)

		write.Store(0)
		f.net.Heal(nodes[0].ID)
		f.leader()
		time.Sleep(5 * time.Second)
		for _, n := range nodes {
			f.stop(n)
		}
		write.Store(int64(2500 * time.Millisecond))
		for _, n := range nodes {
			f.restart(n)
		}
		time.Sleep(20 * time.Second)
		f.wantDiagnosis(nodes[1], slow...)

		f.net.Isolate(nodes[0].ID)
		f.net.Isolate(nodes[2].ID)
		time.Sleep(30 * time.Second)
		if _, body := f.get(nodes[1], "/v1/status"); !strings.Contains(string(body), "quorum") || strings.Contains(string(body), "elections are failing") {
			t.Errorf("after the quorum was lost too: %s", body)
		}
		f.net.Heal(nodes[0].ID)
		f.net.Heal(nodes[2].ID)

		write.Store(int64(140 * time.Millisecond)) // slow, but tolerated without an alarm
		f.leader()
		f.awaitHealth()
	})
}

func TestStatusAdvisesTheMultiplierIfEveryWinnerLosesItsLease(t *testing.T) {
	var multiplier float64
	inFleetOf(t, func(id string, config *ctl.Config, _ *ctl.Deps) {
		config.TieBreaker = id == "c3"
		config.RaftMultiplier = multiplier
	}, func(t *testing.T, f *fleet) {
		f.net.SetRoundTrip("c3", 500*time.Millisecond)
		f.net.Isolate("c3") // closes existing connections; only new ones are delayed
		f.net.Heal("c3")
		time.Sleep(15 * time.Second)
		lost, near := f.nodes[0], f.nodes[1]
		if f.leader() == near {
			lost, near = near, lost
		}
		f.net.Isolate(lost.ID)
		time.Sleep(15 * time.Second)
		for range 10 { // samples each phase of an election
			f.wantDiagnosis(near, "elections are failing", "raft_multiplier: 5")
			time.Sleep(170 * time.Millisecond)
		}

		multiplier = 5
		for _, n := range []*rig.Node{near, f.nodes[2]} {
			f.stop(n)
			f.restart(n)
		}
		time.Sleep(time.Minute)
		if s := f.statusFrom(f.clientOf(near)); s.Health == wire.Unavailable {
			t.Errorf("after following the advice: %+v", s.Problems)
		}
	})
}

func TestTermsThatAControllerMissedAreNoFailedElections(t *testing.T) {
	inFleetFrom(t, 5, nil, func(t *testing.T, f *fleet) {
		nodes := f.leaderFirst()
		returning := nodes[4]
		f.stop(returning)
		for range 4 {
			if _, err := f.rc.TransferLeadership(t.Context(), ""); err != nil {
				t.Fatal(err)
			}
			time.Sleep(3 * time.Second)
		}
		for _, n := range nodes[:3] {
			f.net.Isolate(n.ID)
		}
		f.restart(returning)
		time.Sleep(3 * time.Second)
		if _, body := f.get(returning, "/v1/status"); !strings.Contains(string(body), "missing controllers") {
			t.Errorf("with two of five controllers: %s", body)
		}
	})
}
