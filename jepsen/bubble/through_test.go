package bubble

import (
	"context"
	"testing"
	"time"

	"rcd/client"
	"rcd/jepsen/rig"
	"rcd/model"
)

// through returns the controller that forwards the connections of the host "box", or "" if it is not
// attached or has a direct connection.
func (f *fleet) through() string {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	hosts, err := f.rc.Hosts(ctx)
	if err != nil || len(hosts) != 1 {
		return ""
	}
	return hosts[0].Through
}

// onlyReaches cuts the links between the host "box" and all controllers but one.
func (f *fleet) onlyReaches(id string) {
	f.net.Heal("box")
	for _, n := range f.nodes {
		if n.ID != id {
			f.net.Cut("box", n.ID)
		}
	}
}

// TestAHostThatReachesOneFollowerKeepsWorking: jobs, output, input and kills work, the leader is lost, and
// in the end the host returns to a direct connection.
func TestAHostThatReachesOneFollowerKeepsWorking(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		leader := f.leader()
		follower := f.others(leader)[0]
		f.onlyReaches(follower.ID)
		cut := time.Now()
		polling.True(f.t, "connection through the follower", func() bool { return f.through() == follower.ID })
		t.Logf("attached through %s after %v", follower.ID, time.Since(cut))

		job := f.run("box:gpu0")
		r, stop := f.follow(job), f.printer(job)
		onTTY := f.runAs("box:gpu1", "tty")
		keys := make(chan string)
		screen := &reader{done: make(chan error, 1)}
		go func() {
			_, _, err := f.rc.Attach(context.Background(), model.JobID(onTTY), client.AttachOptions{Stdout: screen, Submitter: "ann",
				In: func(ctx context.Context, p []byte) (int, error) {
					select {
					case text := <-keys:
						return copy(p, text), nil
					case <-ctx.Done():
						return 0, ctx.Err()
					}
				}})
			screen.done <- err
		}()
		keys <- "before,"
		polling.True(f.t, "echo of the terminal", func() bool { return screen.String() == "before," })

		f.net.Isolate(leader.ID)
		polling.True(f.t, "another leader", func() bool {
			for _, n := range f.others(leader) {
				if n.Controller.Leader().Self {
					return true
				}
			}
			return false
		})
		before := len(r.String())
		polling.True(f.t, "output with the next leader", func() bool { return len(r.String()) > before })
		keys <- "after"
		polling.True(f.t, "echo after the loss", func() bool { return screen.String() == "before,after" })
		f.net.Heal(leader.ID)
		f.onlyReaches(follower.ID)
		printed := stop()

		// Its devices would now be in quarantine if it was silent.
		time.Sleep(7 * time.Minute)
		for _, id := range []string{"box:gpu0", "box:gpu1"} {
			if state := f.state(id); state != "busy" {
				t.Errorf("%s is %s", id, state)
			}
		}
		if err := f.rc.Kill(t.Context(), model.JobID(onTTY), "ann"); err != nil {
			t.Fatal(err)
		}
		polling.True(f.t, "end of the killed job", func() bool { return f.job(onTTY).State == "killed" })
		f.complete(screen, "before,after")

		sessions := f.box.Welcomes()
		f.net.Heal("box")
		polling.True(f.t, "direct connection", func() bool { return f.through() == "" && f.box.Welcomes() > sessions || f.leader() == follower })
		f.box.Exit(job, 7)
		f.complete(r, printed)
		if row := f.job(job); row.State != "failed" || *row.ExitCode != 7 {
			t.Errorf("%+v", row)
		}
	})
}

// TestAFollowerThatCannotReachTheLeaderIsNotUsed: the host finds the one that can.
func TestAFollowerThatCannotReachTheLeaderIsNotUsed(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		leader := f.leader()
		others := f.others(leader)
		// Raft needs the links between controllers, so the follower is lost instead.
		f.net.Isolate(others[0].ID)
		f.net.Cut("box", leader.ID)
		polling.True(f.t, "connection through the other follower", func() bool { return f.through() == others[1].ID })
	})
}

// TestARevokedTokenEndsAForwardedConnection: the leader and the follower check the token.
func TestARevokedTokenEndsAForwardedConnection(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		leader := f.leader()
		far := f.addHost(rig.HostConfig{Name: "far", Instance: "f1", Devices: 1, Token: f.join("agent", "far"),
			Addresses: []string{f.others(leader)[0].ID + ":7001"}})
		defer far.Stop()
		f.net.Cut("far", leader.ID)
		polling.True(f.t, "ready device", func() bool { return f.state("far:gpu0") == "ready" })
		if err := f.rc.RevokeToken(t.Context(), "far"); err != nil {
			t.Fatal(err)
		}
		revoked := time.Now()
		polling.True(f.t, "lost contact", func() bool { return f.attached() == 1 })
		if took := time.Since(revoked); took > 10*time.Second {
			t.Errorf("the connection was used for %v after the token was revoked", took)
		}
	})
}
