package client

import (
	"testing"
	"time"

	"rcd/wire"
)

// TestTheFirstFailureIsTheResultOfAJobOnSeveralHosts: it kills the other ranks, so these are no failures.
func TestTheFirstFailureIsTheResultOfAJobOnSeveralHosts(t *testing.T) {
	at := func(s int) *time.Time {
		t := time.Unix(int64(s), 0)
		return &t
	}
	code := func(n int) *int { return &n }
	for name, c := range map[string]struct {
		ranks         []wire.Job
		state, reason string
		code          *int
	}{
		"success":  {[]wire.Job{{State: "succeeded", ExitCode: code(0)}, {State: "succeeded", ExitCode: code(0), Rank: 1}}, "succeeded", "", code(0)},
		"one runs": {[]wire.Job{{State: "succeeded", ExitCode: code(0)}, {State: "running", Rank: 1}}, "running", "", nil},
		"rank 0 fails": {[]wire.Job{
			{State: "lost", FinishedAt: at(1), DeviceID: "box:gpu0", KillReason: "why"},
			{State: "killed", FinishedAt: at(1), KillReason: "rank 0 has ended", Rank: 1},
		}, "lost", "rank 0 on host box: why", nil},
		"rank 1 fails": {[]wire.Job{
			{State: "killed", FinishedAt: at(1), KillReason: "rank 1 has ended"},
			{State: "failed", FinishedAt: at(1), ExitCode: code(3), Rank: 1, DeviceID: "far:gpu0"},
		}, "failed", "rank 1 on host far", code(3)},
		"rank 2 fails first": {[]wire.Job{
			{State: "failed", FinishedAt: at(2), ExitCode: code(1)}, {State: "succeeded", FinishedAt: at(0), Rank: 1},
			{State: "failed", FinishedAt: at(1), ExitCode: code(4), Rank: 2, DeviceID: "far:gpu0,far:gpu1", KillReason: "why"},
		}, "failed", "rank 2 on host far: why", code(4)},
		"two fail in one second": {[]wire.Job{
			{State: "failed", FinishedAt: at(1), ExitCode: code(1), AfterOtherRank: true},
			{State: "failed", FinishedAt: at(1), ExitCode: code(3), Rank: 1, DeviceID: "far:gpu0"},
		}, "failed", "rank 1 on host far", code(3)},
		"killed": {[]wire.Job{{State: "killed", FinishedAt: at(2), KillReason: "killed by ann"}, {State: "killed", FinishedAt: at(2), Rank: 1}}, "killed", "killed by ann", nil},
	} {
		view := &wire.JobView{Job: c.ranks[0], Ranks: c.ranks}
		joinRanks(view)
		job := view.Job
		if job.State != c.state || job.KillReason != c.reason || (job.ExitCode == nil) != (c.code == nil) || c.code != nil && *job.ExitCode != *c.code {
			t.Errorf("%s: %+v", name, job)
		}
	}
}

func TestListsHaveOneLineForAJobOnSeveralHosts(t *testing.T) {
	got := JoinRanks([]wire.Job{
		{ID: "j-9", State: "running", Hosts: 2, Rank: 1}, // rank 0 is not in the list
		{ID: "j-7", State: "queued"},
		{ID: "j-6", State: "running", Hosts: 2, Rank: 1}, {ID: "j-5", State: "succeeded", Hosts: 2},
		{ID: "j-4", State: "failed"},
	})
	text := ""
	for _, job := range got {
		text += job.ID + " " + job.State + "\n"
	}
	if text != "j-9 running\nj-7 queued\nj-5 running\nj-4 failed\n" {
		t.Errorf("%s", text)
	}
}

func TestAJobOnSeveralHostsShowsTheAttemptThatCausedItsRetry(t *testing.T) {
	stopped := wire.Job{ID: "j-1", Hosts: 2, State: "running", EarlierAttempts: []wire.Attempt{{Number: 1, Code: "rank_ended", Origin: "user"}}}
	cause := wire.Attempt{Number: 1, Code: "killed", Origin: "device", Message: "killed: gpu0 reported XID 79"}
	view := wire.JobView{Job: stopped, Ranks: []wire.Job{stopped, {ID: "j-2", Hosts: 2, Rank: 1, State: "running", EarlierAttempts: []wire.Attempt{cause}}}}
	if joinRanks(&view); view.Job.EarlierAttempts[0] != cause || view.Ranks[0].EarlierAttempts[0] == cause {
		t.Errorf("%+v", view)
	}
}

func TestAFailedGPUIsTheResultOfAJobOnSeveralHosts(t *testing.T) {
	early, late := time.Unix(100, 0), time.Unix(105, 0)
	lost := wire.Job{Rank: 1, Lease: "l-2", DeviceID: "far:gpu0", State: "killed", Code: "killed", Origin: "device", Message: "XID 79", FinishedAt: &late}
	for _, first := range []wire.Job{
		{Lease: "l-1", State: "failed", Code: "exited", Origin: "job", FinishedAt: &early},
		{Lease: "l-1", State: "killed", Code: "rank_ended", Origin: "user", FinishedAt: &late},
	} {
		view := wire.JobView{Job: first, Ranks: []wire.Job{first, lost}}
		if joinRanks(&view); view.Job.Message != "rank 1 on host far: XID 79" || view.Job.Origin != "device" {
			t.Errorf("beside a rank that %s: %+v", first.Code, view.Job)
		}
	}
}
