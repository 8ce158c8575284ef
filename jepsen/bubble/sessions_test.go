package bubble

import (
	"context"
	"strings"
	"testing"
	"time"

	"rcd/client"
	"rcd/fsm/command"
	"rcd/model"
)

// hold reserves gpu0 for ann, with a session, and waits until the hold runs.
func (f *fleet) hold(session time.Duration) uint64 {
	f.t.Helper()
	hold, err := f.rc.Submit(f.t.Context(), client.SubmitOptions{DeviceID: "box:gpu0", Kind: "hold", MaxRuntime: 5 * time.Hour, Session: session, Submitter: "ann"})
	if err != nil {
		f.t.Fatal(err)
	}
	number, _ := model.ParseJobID(hold.ID)
	polling.True(f.t, "running hold", func() bool { return f.job(number).State == "running" })
	return number
}

// heartbeats sends a heartbeat for ann every 17 s, so not at the moments at which leaders change,
// until it is stopped. A rejected heartbeat is an error.
func (f *fleet) heartbeats(hold uint64) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for ctx.Err() == nil {
			if _, err := f.rc.Heartbeat(ctx, model.JobID(hold), "ann"); err != nil && ctx.Err() == nil {
				f.t.Errorf("heartbeat: %v", err)
			}
			select {
			case <-time.After(17 * time.Second):
			case <-ctx.Done():
			}
		}
	}()
	return func() { cancel(); <-ended }
}

// sweeps counts the sweeps about sessions in the log.
func (f *fleet) sweeps() (n int) {
	f.t.Helper()
	f.commands(func(cmd command.Command) {
		if b, ok := cmd.Body.(*command.Sweep); ok && len(b.Sessions) > 0 {
			n++
		}
	})
	return n
}

func TestHoldEndsAfterClientSessionWithWarning(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		hold := f.hold(time.Minute)
		stop := f.heartbeats(hold)
		time.Sleep(10 * time.Minute)
		if row := f.job(hold); row.State != "running" || row.SessionSilent {
			t.Errorf("unexpected state with an active client: %+v", row)
		}
		if n := f.sweeps(); n != 0 {
			t.Errorf("heartbeats caused %d entries", n)
		}
		stop()
		silent := time.Now()
		polling.True(f.t, "the warning", func() bool { return f.job(hold).SessionSilent })
		if after := time.Since(silent); after < 10*time.Second || after > 40*time.Second {
			t.Errorf("warned after %v, want about half a minute", after)
		}
		stop = f.heartbeats(hold)
		polling.True(f.t, "end of the warning", func() bool { return !f.job(hold).SessionSilent })
		time.Sleep(5 * time.Minute)
		stop()
		silent = time.Now()
		polling.True(f.t, "end of the hold", func() bool { return f.job(hold).State == "killed" })
		if after := time.Since(silent); after < 40*time.Second || after > 70*time.Second {
			t.Errorf("ended after %v, want about a minute", after)
		}
		if row := f.job(hold); !strings.Contains(row.KillReason, "no contact with its client") {
			t.Errorf("ended with %q", row.KillReason)
		}
		polling.True(f.t, "free device", func() bool { return f.state("box:gpu0") == "ready" })
		if n := f.sweeps(); n < 4 || n > 6 {
			t.Errorf("%d entries about sessions, want two warnings, one return and the end", n)
		}
	})
}

// A hold with an active client survives changes of the leader. Without a client, it does not end
// during a holdoff, but soon after.
func TestHoldWithActiveClientSurvivesLeaderChanges(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		hold := f.hold(time.Minute)
		stop := f.heartbeats(hold)
		change := func() {
			old := f.leader()
			if err := old.Stop(); err != nil {
				t.Fatal(err)
			}
			if err := old.Start(); err != nil {
				t.Fatal(err)
			}
			f.leader()
		}
		for range 4 {
			change()
			time.Sleep(time.Minute)
		}
		if row := f.job(hold); row.State != "running" {
			t.Errorf("the hold is %s %q despite an active client", row.State, row.KillReason)
		}
		if n := f.sweeps(); n != 0 {
			t.Errorf("%d entries about an active client: a leader counted time before its epoch", n)
		}
		stop()
		// A new leader every 25 s: none reaches the end of its holdoff.
		for range 4 {
			change()
			time.Sleep(25 * time.Second)
			if row := f.job(hold); row.State != "running" {
				t.Fatalf("ended within a holdoff: %s %q", row.State, row.KillReason)
			}
		}
		last := time.Now()
		polling.True(f.t, "end of the hold", func() bool { return f.job(hold).State == "killed" })
		if after := time.Since(last); after > time.Minute {
			t.Errorf("ended %v after the last holdoff", after)
		}
	})
}

func TestQueuedHoldEndsWithItsClient(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		first := f.hold(time.Hour)
		stop := f.heartbeats(first)
		defer stop()
		queued, err := f.rc.Submit(t.Context(), client.SubmitOptions{DeviceID: "box:gpu0", Kind: "hold", MaxRuntime: time.Hour, Session: time.Minute, Submitter: "ann"})
		if err != nil || queued.State != "queued" {
			t.Fatalf("%+v %v", queued, err)
		}
		number, _ := model.ParseJobID(queued.ID)
		polling.True(f.t, "end of the hold", func() bool { return f.job(number).State == "killed" })
		if waited := f.job(number).FinishedAt.Sub(queued.SubmittedAt); waited < 50*time.Second || waited > 70*time.Second {
			t.Errorf("it was queued for %v, want about a minute", waited)
		}
	})
}

func TestJobInsideHoldSurvivesCutLeader(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		hold := f.hold(0)
		job, err := f.rc.Submit(t.Context(), client.SubmitOptions{Hold: model.JobID(hold), Command: []string{"true"}, Submitter: "ann"})
		if err != nil {
			t.Fatal(err)
		}
		number, _ := model.ParseJobID(job.ID)
		polling.True(f.t, "running job", func() bool { return f.job(number).State == "running" })
		old := f.leader()
		f.net.Isolate(old.ID)
		polling.True(f.t, "another leader", func() bool {
			for _, n := range f.others(old) {
				if n.Controller.Leader().Self {
					return true
				}
			}
			return false
		})
		f.net.Heal(old.ID)
		if row := f.job(number); row.State != "running" || row.Hold != model.JobID(hold) {
			t.Errorf("%+v", row)
		}
		if err := f.rc.Kill(t.Context(), model.JobID(hold), "ann"); err != nil {
			t.Fatal(err)
		}
		polling.True(f.t, "both ended", func() bool { return f.job(number).State == "killed" && f.job(hold).State == "killed" })
		polling.True(f.t, "free device", func() bool { return f.state("box:gpu0") == "ready" })
	})
}
