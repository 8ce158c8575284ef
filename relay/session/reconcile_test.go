package session

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"rcd/model"
	"rcd/wire"
)

func want(job, lease uint64, state model.JobState) Desired {
	return Desired{Job: job, Lease: lease, State: state, Start: wire.StartJob{JobRef: model.JobRef{Job: job, Lease: lease}}}
}

func killed(d Desired, by string) Desired {
	d.KillRequested, d.Kill.Reason = true, by
	return d
}

func late(d Desired) Desired {
	d.TooLate = true
	return d
}

func waiting1(d Desired) Desired {
	d.Waiting = true
	return d
}

func has(job, lease uint64, phase wire.JobPhase) wire.ReportedJob {
	return wire.ReportedJob{Job: job, Lease: lease, Phase: phase}
}

func (a Action) line() string {
	s := fmt.Sprintf("%s j%d l%d", a.Kind, a.Job, a.Lease)
	if a.MarkStarted {
		s += " mark"
	}
	if a.Start != nil {
		s += " with-spec"
	}
	if a.Kill.Reason != "" {
		s += ": " + a.Kill.Reason
	}
	return s
}

func TestReconcileRules(t *testing.T) {
	const assigned, running = model.JobAssigned, model.JobRunning
	ending := has(1, 10, wire.PhaseRunning)
	ending.Killing = true
	tests := []struct {
		name     string
		desired  []Desired
		reported []wire.ReportedJob
		want     []string
	}{
		{"nothing", nil, nil, nil},
		{"running: adopted", []Desired{want(1, 10, running)}, []wire.ReportedJob{has(1, 10, wire.PhaseRunning)},
			[]string{"adopt j1 l10"}},
		{"assigned and running: marked as started", []Desired{want(1, 10, assigned)}, []wire.ReportedJob{has(1, 10, wire.PhaseRunning)},
			[]string{"adopt j1 l10 mark"}},
		{"starting: not marked as started", []Desired{want(1, 10, assigned)}, []wire.ReportedJob{has(1, 10, wire.PhaseStarting)},
			[]string{"adopt j1 l10"}},
		{"jobs of one lease are separate and sorted", []Desired{want(3, 10, assigned), want(1, 10, running), killed(want(2, 10, running), "killed by ann")},
			[]wire.ReportedJob{has(1, 10, wire.PhaseRunning), has(2, 10, wire.PhaseRunning), has(4, 10, wire.PhaseRunning)},
			[]string{"kill j2 l10: killed by ann", "kill j4 l10: " + killNotDesired.Reason, "adopt j1 l10", "start j3 l10 with-spec"}},
		{"a job that never started under a shared lease is killed before its start", []Desired{killed(want(2, 10, assigned), "hold j-1 ended")}, []wire.ReportedJob{has(1, 10, wire.PhaseEnded)},
			[]string{"report j1 l10", "kill j2 l10 with-spec: hold j-1 ended"}},
		{"not reported: started", []Desired{want(1, 10, assigned)}, nil, []string{"start j1 l10 with-spec"}},
		{"running but not reported: started again, and the host decides", []Desired{want(1, 10, running)}, nil,
			[]string{"start j1 l10 with-spec"}},
		{"kill requested", []Desired{killed(want(1, 10, running), "killed by ann")}, []wire.ReportedJob{has(1, 10, wire.PhaseRunning)},
			[]string{"kill j1 l10: killed by ann"}},
		{"kill requested, without a reason", []Desired{killed(want(1, 10, running), "")}, []wire.ReportedJob{has(1, 10, wire.PhaseRunning)},
			[]string{"kill j1 l10: cancelled"}},
		{"kill requested, already stopping", []Desired{killed(want(1, 10, running), "x")}, []wire.ReportedJob{ending}, nil},
		{"kill requested, never reported: killed before its start", []Desired{killed(want(1, 10, assigned), "x")}, nil,
			[]string{"kill j1 l10 with-spec: x"}},
		{"too late to start: killed before its start", []Desired{late(want(1, 10, assigned))}, nil, []string{"kill j1 l10 with-spec: not started in time"}},
		{"needs the address of another host: nothing", []Desired{waiting1(want(1, 10, assigned))}, nil, nil},
		{"kill requested while it needs the address of another host", []Desired{killed(waiting1(want(1, 10, assigned)), "x")}, nil,
			[]string{"kill j1 l10 with-spec: x"}},
		{"started in time but reported late", []Desired{late(want(1, 10, assigned))}, []wire.ReportedJob{has(1, 10, wire.PhaseRunning)},
			[]string{"adopt j1 l10 mark"}},
		{"kill requested, ended: reported", []Desired{killed(want(1, 10, running), "x")}, []wire.ReportedJob{has(1, 10, wire.PhaseEnded)},
			[]string{"report j1 l10"}},
		{"ended: reported", []Desired{want(1, 10, running)}, []wire.ReportedJob{has(1, 10, wire.PhaseEnded)},
			[]string{"report j1 l10"}},
		{"not desired, running: killed", nil, []wire.ReportedJob{has(1, 10, wire.PhaseRunning)},
			[]string{"kill j1 l10: " + killNotDesired.Reason}},
		{"not desired, starting: killed", nil, []wire.ReportedJob{has(1, 10, wire.PhaseStarting)},
			[]string{"kill j1 l10: " + killNotDesired.Reason}},
		{"not desired, already stopping: no action", nil, []wire.ReportedJob{ending}, nil},
		{"not desired, ended: reported", nil, []wire.ReportedJob{has(1, 10, wire.PhaseEnded)},
			[]string{"report j1 l10"}},
		{"older lease running: killed, new one started", []Desired{want(1, 12, assigned)}, []wire.ReportedJob{has(1, 10, wire.PhaseRunning)},
			[]string{"kill j1 l10: " + killOldLease.Reason, "start j1 l12 with-spec"}},
		{"older lease ended: reported, new one started", []Desired{want(1, 12, assigned)}, []wire.ReportedJob{has(1, 10, wire.PhaseEnded)},
			[]string{"report j1 l10", "start j1 l12 with-spec"}},
		{"old and new lease reported", []Desired{want(1, 12, running)}, []wire.ReportedJob{has(1, 10, wire.PhaseEnded), has(1, 12, wire.PhaseRunning)},
			[]string{"report j1 l10", "adopt j1 l12"}},
		{"newer lease reported: the lease table is out of date", []Desired{want(1, 10, running)}, []wire.ReportedJob{has(1, 12, wire.PhaseRunning)}, nil},
		{"newer and own lease reported: the lease table is out of date", []Desired{killed(want(1, 10, running), "x")},
			[]wire.ReportedJob{has(1, 10, wire.PhaseRunning), has(1, 12, wire.PhaseRunning)}, nil},
		{"actions that free a device come first", []Desired{want(1, 20, assigned), want(3, 7, running)},
			[]wire.ReportedJob{has(9, 5, wire.PhaseRunning), has(3, 7, wire.PhaseRunning), has(8, 6, wire.PhaseEnded)},
			[]string{"report j8 l6", "kill j9 l5: " + killNotDesired.Reason, "adopt j3 l7", "start j1 l20 with-spec"}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var got []string
			for _, a := range Reconcile(tt.desired, tt.reported) {
				got = append(got, a.line())
			}
			if !slices.Equal(got, tt.want) {
				t.Errorf("got  %q\nwant %q", got, tt.want)
			}
		})
	}
}

func TestReconcileDoesNotDependOnOrder(t *testing.T) {
	desired := []Desired{want(1, 20, model.JobAssigned), want(2, 21, model.JobRunning), killed(want(3, 22, model.JobRunning), "x"), want(4, 23, model.JobAssigned)}
	reported := []wire.ReportedJob{has(1, 3, wire.PhaseRunning), has(1, 4, wire.PhaseEnded), has(2, 21, wire.PhaseRunning), has(3, 22, wire.PhaseRunning), has(7, 2, wire.PhaseRunning)}
	lines := func() (out []string) {
		for _, a := range Reconcile(desired, reported) {
			out = append(out, a.line())
		}
		return out
	}
	first := lines()
	r := rand.New(rand.NewPCG(1, 2))
	for range 100 {
		r.Shuffle(len(desired), func(i, j int) { desired[i], desired[j] = desired[j], desired[i] })
		r.Shuffle(len(reported), func(i, j int) { reported[i], reported[j] = reported[j], reported[i] })
		if got := lines(); !slices.Equal(got, first) {
			t.Fatalf("got %q, want %q", got, first)
		}
	}
}

// TestAnOldAgentGetsNoOptionThatItWouldIgnore: the agent may be older than at the placement of the job.
func TestAnOldAgentGetsNoOptionThatItWouldIgnore(t *testing.T) {
	plain := Desired{Job: 1, Lease: 1, State: model.JobAssigned}
	inImage := Desired{Job: 2, Lease: 2, State: model.JobAssigned}
	inImage.Start.Image = "ubuntu:24.04"
	desired := []Desired{plain, inImage}
	if got := supported(desired, inImage.Start.HostProtocol()); !reflect.DeepEqual(got, desired) {
		t.Errorf("%+v", got)
	}
	got := Reconcile(supported(desired, inImage.Start.HostProtocol()-1), nil)
	if len(got) != 2 || got[0].Kind != ActKill || got[0].Kill != killUnsupported || got[1].Kind != ActStart || got[1].Job != 1 {
		t.Errorf("%+v", got)
	}
	if desired[1].KillRequested {
		t.Error("the argument has changed")
	}
}
