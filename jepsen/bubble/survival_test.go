package bubble

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"rcd/client"
	ctl "rcd/controller"
	"rcd/deploy/monitoring"
	"rcd/jepsen/rig"
	"rcd/wire"
)

func inThreeRacks(t *testing.T, scenario func(t *testing.T, f *fleet)) {
	t.Helper()
	inFleetOf(t, func(id string, config *ctl.Config, _ *ctl.Deps) { config.Rack = "r" + id[1:] }, scenario)
}

// wantSurvival waits until the status and the metric of the leader have a verdict.
func (f *fleet) wantSurvival(verdict wire.Survival, value string) {
	f.t.Helper()
	polling.True(f.t, "the verdict "+string(verdict), func() bool {
		s, err := f.rc.Status(f.t.Context(), f.leader().ID)
		return err == nil && s.Racks != nil && s.Racks.Verdict == verdict
	})
	_, scrape := f.get(f.leader(), "/metrics")
	missing, err := monitoring.Missing(string(scrape), "rc_survives")
	if err != nil || len(missing) > 0 || !strings.Contains(string(scrape), "\nrc_survives_rack_loss "+value+"\n") {
		f.t.Errorf("the metric is not %s; missing for the alerts: %q, %v", value, missing, err)
	}
}

func TestStatusAndMetricFollowTheLossOfARack(t *testing.T) {
	inThreeRacks(t, func(t *testing.T, f *fleet) {
		f.wantSurvival(wire.Survives, "1")
		time.Sleep(time.Minute) // the controllers exchange their reports
		lost := f.others(f.leader())[0]
		f.stop(lost)
		f.wantSurvival(wire.DoesNotSurvive, "0")
		peers, err := f.rc.RaftPeers(t.Context(), "")
		if !slices.ContainsFunc(peers, func(p wire.RaftPeer) bool { return !p.Reachable && p.Rack == "r"+lost.ID[1:] }) {
			t.Errorf("the rack of %s is not known: %+v, %v", lost.ID, peers, err)
		}
		f.restart(lost)
		f.wantSurvival(wire.Survives, "1")
	})
}

func TestAPreviewWarnsAndRemovesNothing(t *testing.T) {
	inThreeRacks(t, func(t *testing.T, f *fleet) {
		f.wantSurvival(wire.Survives, "1")
		leader := f.leader()
		p, err := f.rc.PreviewRemoval(t.Context(), "c3")
		if err != nil || len(p.Warnings) != 2 || !strings.Contains(p.Warnings[0], "rack r1 or r2") || f.voters(leader) != "c1 c2 c3" {
			t.Errorf("%+v, %v; voters %s", p, err, f.voters(leader))
		}
		if _, err := f.rc.PreviewRemoval(t.Context(), "c9"); !errors.Is(err, client.ErrNotFound) {
			t.Errorf("an unknown controller: %v", err)
		}
		for _, n := range f.others(leader) { // first the removal would lose the majority, then it is lost
			f.stop(n)
			_, err := f.rc.PreviewRemoval(t.Context(), leader.ID)
			if refusal, ok := errors.AsType[*client.APIError](err); !ok || refusal.Code != wire.CodeQuorumLost {
				t.Errorf("without %s: %v", n.ID, err)
			}
		}
	})
}

func TestARemovedControllerSendsClientsToTheOthers(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.leader()
		removed := f.nodes[0]
		f.remove(removed.ID)
		polling.True(t, "the halt", func() bool { return f.status(removed).State == "halted" })

		alone, began := f.clientOf(removed), time.Now()
		_, statusErr := alone.Status(t.Context(), "")
		_, peersErr := alone.RaftPeers(t.Context(), "")
		for _, err := range []error{statusErr, peersErr} {
			if err == nil || !strings.Contains(err.Error(), "this controller was removed") || time.Since(began) > time.Second {
				t.Errorf("after %v: %v", time.Since(began), err)
			}
		}

		rc, err := client.New(client.Options{Controllers: []string{"http://c1:8080", "http://c2:8080"}, Token: rig.AdminToken, Dial: f.net.Dialer("desk")})
		if err != nil {
			t.Fatal(err)
		}
		defer rc.Close()
		s, err := rc.Status(t.Context(), "")
		if err != nil || s.Node != "c2" || s.Health != wire.Healthy || len(s.Problems) != 1 || s.Problems[0].Code != wire.ProblemNoRedundancy {
			t.Errorf("%+v, %v", s, err)
		}
	})
}
