package bubble

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/client"
	"rcd/jepsen/alarmtext"
	"rcd/jepsen/rig"
	"rcd/wire"
)

// leaderFirst returns the leader, and then the followers.
func (f *fleet) leaderFirst() []*rig.Node {
	leader := f.leader()
	return append([]*rig.Node{leader}, f.others(leader)...)
}

func (f *fleet) statusFrom(rc *client.Client) *wire.Status {
	f.t.Helper()
	s, err := rc.Status(f.t.Context(), "")
	if err != nil {
		f.t.Fatal(err)
	}
	alarmtext.Check(f.t, s.Problems...)
	return s
}

func (f *fleet) wantRefusal(what string, err error, code string) {
	f.t.Helper()
	if refusal, ok := errors.AsType[*client.APIError](err); !ok || refusal.Code != code {
		f.t.Errorf("%s: %v, want %s", what, err, code)
	}
}

func TestAClusterThatCanLoseOneControllerSurvivesTheLossOfEach(t *testing.T) {
	for _, c := range []struct {
		size      int
		cut       string // pairs of positions in leaderFirst
		tolerated int
	}{
		{3, "", 1}, {3, "12", 0}, {3, "01", 0},
		{5, "12", 1}, {5, "01", 1}, {5, "01 02 34", 1}, {5, "13 14 23 24", 0},
	} {
		t.Run(fmt.Sprint(c.size, " without ", c.cut), func(t *testing.T) {
			inFleetFrom(t, c.size, nil, func(t *testing.T, f *fleet) {
				nodes, links := f.leaderFirst(), strings.Fields(c.cut)
				for _, link := range links {
					f.net.Cut(nodes[link[0]-'0'].ID, nodes[link[1]-'0'].ID)
				}
				for _, n := range nodes {
					s := f.statusFrom(f.clientOf(n))
					named := slices.DeleteFunc(slices.Clone(s.Problems), func(p wire.Problem) bool { return p.Code != wire.ProblemLink })
					if tolerated := s.Controllers.Spare(); tolerated > c.tolerated || len(named) != len(links) || s.Health == wire.Unavailable {
						t.Errorf("%s: can lose %d, want %d and %d links: %+v", n.ID, tolerated, c.tolerated, len(links), s.Problems)
					}
				}
				if s := f.statusFrom(f.clientOf(nodes[c.size-1])); s.Controllers.Spare() != c.tolerated {
					t.Errorf("%+v, want that it can lose %d", s.Controllers, c.tolerated)
				}
				f.rc = f.clientFrom(nodes)
				for _, n := range nodes[:c.size*min(c.tolerated, 1)] {
					if err := n.Stop(); err != nil {
						t.Fatal(err)
					}
					f.box.Exit(f.run("box:gpu0"), 0)
					if err := n.Start(); err != nil {
						t.Fatal(err)
					}
				}
				for _, n := range nodes {
					f.net.Heal(n.ID)
				}
				polling.True(t, "health", func() bool { time.Sleep(time.Second); return f.statusFrom(f.rc).Health == wire.Healthy })
			})
		})
	}
}

func TestGuardsRefuseOnlyWhatLeavesNoConnectedMajority(t *testing.T) {
	inThreeRacks(t, func(t *testing.T, f *fleet) {
		nodes := f.leaderFirst()
		f.net.Cut(nodes[1].ID, nodes[2].ID)
		f.wantSurvival(wire.DoesNotSurvive, "0")
		for _, n := range nodes {
			if response, body := f.get(n, "/readyz"); response.StatusCode != http.StatusOK {
				t.Errorf("%s is not ready: %s", n.ID, body)
			}
			if _, err := f.clientOf(n).PreviewRemoval(t.Context(), nodes[1].ID); err != nil {
				t.Errorf("the removal of one end of the link, at %s: %v", n.ID, err)
			}
		}
		_, err := f.rc.RemoveMember(t.Context(), nodes[0].ID)
		f.wantRefusal("the removal of the controller in the middle", err, wire.CodeQuorumLost)
		if _, err := f.rc.TransferLeadership(t.Context(), nodes[1].ID); err != nil {
			t.Errorf("a transfer to one end: %v", err)
		}
		f.remove(nodes[2].ID)
	})
	inFleetFrom(t, 5, nil, func(t *testing.T, f *fleet) {
		nodes := f.leaderFirst()
		for _, n := range nodes[2:] {
			f.net.Cut(nodes[1].ID, n.ID)
		}
		_, err := f.rc.TransferLeadership(t.Context(), nodes[1].ID)
		f.wantRefusal("a transfer to a controller with one link", err, wire.CodeCannotLead)
		if done, err := f.rc.TransferLeadership(t.Context(), ""); err != nil || done.Leader == nodes[1].ID {
			t.Errorf("a transfer to any controller: %+v, %v", done, err)
		}
	})
}

func TestAControllerThatIsCutOffDoesNotSpeakForTheCluster(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		nodes := f.leaderFirst()
		alone := nodes[2]
		f.net.Cut(alone.ID, nodes[0].ID)
		f.net.Cut(alone.ID, nodes[1].ID)
		time.Sleep(15 * time.Second)
		peers, err := f.clientFrom(nodes[2:]).RaftPeers(t.Context(), "")
		if !slices.ContainsFunc(peers, func(p wire.RaftPeer) bool { return p.Leader }) {
			t.Errorf("no leader in %+v, %v", peers, err)
		}
		if s := f.statusFrom(f.clientFrom(nodes[2:])); s.Health != wire.Degraded {
			t.Errorf("with all addresses: %+v", s)
		}
		p := f.statusFrom(f.clientOf(alone)).Problems[0]
		if !strings.Contains(p.Message, alone.ID+" has no quorum") || !strings.Contains(p.Message, "working without it") || strings.Contains(p.Message+p.Command, "recover") {
			t.Errorf("with only its address: %+v", p)
		}
	})
}

func TestAnUnreachableControllerIsRemovedPromptlyAndAuditedAsRemoved(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		nodes := f.leaderFirst()
		f.joinController("c4")
		polling.True(t, "c4 as a non-voter", func() bool { return len(f.status(nodes[0]).NonVoters) == 1 })
		for _, id := range []string{"c4", nodes[1].ID} {
			f.net.Isolate(id)
			time.Sleep(15 * time.Second)
			began := time.Now()
			_, err := f.rc.PreviewRemoval(t.Context(), id)
			f.remove(id)
			if err != nil || time.Since(began) > 2*time.Second {
				t.Errorf("%s: %v after %v of virtual time", id, err, time.Since(began))
			}
		}
		audit, err := f.rc.Audit(t.Context(), "", client.AuditOptions{})
		if err != nil || slices.ContainsFunc(audit.Changes, func(c wire.Change) bool { return c.Decision != wire.DecisionAccepted }) {
			t.Errorf("%+v, %v", audit, err)
		}
	})
}
