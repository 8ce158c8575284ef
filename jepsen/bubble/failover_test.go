package bubble

import (
	"context"
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	"rcd/jepsen/rig"
	"rcd/model"
)

// afterElection is the virtual time in which hosts and readers follow a new leader. It is below each
// timeout of theirs.
const afterElection = 500 * time.Millisecond

// powerOff makes controllers silent without ending a connection, and returns the next leader as soon as
// there is one. The power returns at the end of the test.
func (f *fleet) powerOff(lost ...*rig.Node) (next *rig.Node) {
	f.t.Helper()
	for _, n := range lost {
		f.net.Limit(n.ID, 0)
		f.t.Cleanup(func() { f.net.Limit(n.ID, 1<<40); f.net.Isolate(n.ID) })
	}
	rest := slices.DeleteFunc(slices.Clone(f.nodes), func(n *rig.Node) bool { return slices.Contains(lost, n) })
	polling.True(f.t, "another leader", func() bool { next = rig.Leader(rest); return next != nil })
	return next
}

// followAt follows the output of a job at one controller, in frames and as plain bytes.
func (f *fleet) followAt(n *rig.Node, job uint64) []*reader {
	frames, plain := &reader{done: make(chan error, 1)}, &reader{done: make(chan error, 1)}
	rc := f.clientOf(n)
	go func() { frames.done <- rc.Logs(context.Background(), model.JobID(job), frames, true) }()
	go func() { plain.done <- f.curlLogs(n, job, plain) }()
	return []*reader{frames, plain}
}

// curlLogs reads the output of a job with one request, so the controller has to resume it.
func (f *fleet) curlLogs(n *rig.Node, job uint64, to io.Writer) error {
	r, err := http.NewRequest(http.MethodGet, n.URL()+"/v1/jobs/"+model.JobID(job)+"/logs", nil)
	if err != nil {
		return err
	}
	r.Header.Set("Authorization", "Bearer "+rig.AdminToken)
	resp, err := (&http.Transport{DialContext: f.net.Dialer("desk"), DisableKeepAlives: true}).RoundTrip(r)
	if err != nil {
		return err
	}
	defer func() { _ = resp.Body.Close() }()
	_, err = io.Copy(to, resp.Body)
	return err
}

// loseUnderReaders switches controllers off while all others have readers of a job.
func (f *fleet) loseUnderReaders(lost ...*rig.Node) {
	job := f.run("box:gpu0")
	var readers []*reader
	for _, n := range f.nodes {
		if !slices.Contains(lost, n) {
			readers = append(readers, f.followAt(n, job)...)
		}
	}
	f.box.Print(job, "before\n")
	time.Sleep(3 * time.Second)
	welcomes := f.box.Welcomes()
	f.powerOff(lost...)
	f.box.Print(job, "after\n")
	time.Sleep(afterElection)
	if f.box.Welcomes() == welcomes {
		f.t.Error("the host is not attached to the next leader")
	}
	for i, r := range readers {
		if got := r.String(); got != "before\nafter\n" {
			f.t.Errorf("reader %d has %q", i, got)
		}
	}
	f.box.Exit(job, 0)
	for _, r := range readers {
		f.complete(r, "before\nafter\n")
	}
}

func TestHostsAndOutputFollowTheSuccessorOfASilentLeader(t *testing.T) {
	inFleet(t, func(_ *testing.T, f *fleet) { f.loseUnderReaders(f.leader()) })
}

// The rack has the leader, and the follower through which the host is connected.
func TestHostsAndOutputFollowWhenARackIsSilent(t *testing.T) {
	inFleetFrom(t, 5, nil, func(t *testing.T, f *fleet) {
		leader := f.leader()
		f.net.Cut("box", leader.ID)
		var follower *rig.Node
		polling.True(t, "connection through a follower", func() bool {
			through := f.through()
			i := slices.IndexFunc(f.nodes, func(n *rig.Node) bool { return n.ID == through })
			if i >= 0 {
				follower = f.nodes[i]
			}
			return i >= 0
		})
		f.loseUnderReaders(leader, follower)
	})
}

// The next leader has no complete copy. It must not wait for that of the silent one when the host is back.
func TestOutputOfAnEndedJobContinuesWhenItsHostAttaches(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		f.box.Withhold(job)
		f.box.Print(job, "output\n")
		f.box.Exit(job, 0)
		polling.True(t, "end of the job", func() bool { return f.job(job).State == "succeeded" })
		leader := f.leader()
		f.net.Isolate("box")
		f.powerOff(leader)
		var readers []*reader
		for _, n := range f.others(leader) {
			readers = append(readers, f.followAt(n, job)...)
		}
		time.Sleep(afterElection) // the readers have arrived before the host
		welcomes := f.box.Welcomes()
		f.box.Release(job)
		f.net.Heal("box")
		polling.True(t, "attached host", func() bool { return f.box.Welcomes() > welcomes })
		time.Sleep(afterElection)
		for i, r := range readers {
			if got := r.String(); got != "output\n" {
				t.Errorf("reader %d has %q", i, got)
			}
			f.complete(r, "output\n")
		}
	})
}

func TestAFollowerEndsWhatItForwardsToASilentLeader(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		leader := f.leader()
		f.net.Cut("old", leader.ID)
		old := f.addHost(rig.HostConfig{Name: "old", Devices: 1, NoWatches: true})
		defer old.Stop()
		polling.True(t, "session through a follower", func() bool { return old.Welcomes() == 1 })
		f.powerOff(leader)
		time.Sleep(afterElection)
		if old.Welcomes() == 1 {
			t.Error("the host is not attached to the next leader")
		}
	})
}
