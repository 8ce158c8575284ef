package bubble

import (
	"errors"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rcd/client"
	ctl "rcd/controller"
	"rcd/fsm/command"
	"rcd/jepsen/rig"
	"rcd/raftnode"
	"rcd/wire"
)

// join starts a controller that joins the cluster.
func (f *fleet) joinController(id string) *rig.Node {
	f.t.Helper()
	n, err := f.rig.Join(id, f.nodes)
	if err != nil {
		f.t.Fatal(err)
	}
	f.nodes = append(f.nodes, n)
	return n
}

// voters returns the voters that a controller knows.
func (f *fleet) voters(n *rig.Node) string { return strings.Join(f.status(n).Voters, " ") }

func (f *fleet) remove(id string) {
	f.t.Helper()
	if _, err := f.rc.RemoveMember(f.t.Context(), id); err != nil {
		f.t.Fatalf("remove %s: %v", id, err)
	}
}

func TestOneControllerBecomesThreeWhileJobsRun(t *testing.T) {
	inFleetFrom(t, 1, nil, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		c1, c2 := f.nodes[0], f.joinController("c2")
		polling.True(f.t, "the reason why c2 has no vote yet, on c2", func() bool {
			s := f.status(c2)
			return len(s.NonVoters) == 1 && strings.HasPrefix(s.NonVoters[0].Waiting, "up to date")
		})
		f.joinController("c3")
		polling.True(f.t, "three voters", func() bool { return f.voters(c2) == "c1 c2 c3" })
		time.Sleep(time.Minute)
		if !c1.Controller.Leader().Self {
			t.Error("the first controller has lost leadership")
		}
		f.net.Isolate("c1")
		polling.True(f.t, "another leader", func() bool { l := rig.Leader(f.nodes[1:]); return l != nil })
		f.run("box:gpu1")
		if state := f.job(job).State; state != "running" {
			t.Errorf("the first job is %s", state)
		}
	})
}

// The promotion of a new controller continues under the next leader. It waits until every voter is
// present or removed.
func TestJoinSurvivesItsLeader(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		old := f.leader()
		c4 := f.joinController("c4")
		polling.True(f.t, "c4 as a non-voter", func() bool { return len(f.status(old).NonVoters) == 1 })
		f.net.Isolate(old.ID)
		polling.True(f.t, "the missing voter in the status", func() bool {
			s := f.status(c4)
			return s.Leader != old.ID && len(s.NonVoters) == 1 && strings.Contains(s.NonVoters[0].Waiting, "run: rc raft remove "+old.ID)
		})
		f.remove(old.ID)
		polling.True(f.t, "vote of c4", func() bool { return len(f.status(c4).Voters) == 3 && len(f.status(c4).NonVoters) == 0 })
		f.net.Heal(old.ID)
		polling.True(f.t, "halt of the removed controller", func() bool { return strings.Contains(f.status(old).Halted, "was removed from the cluster") })
	})
}

// The leader transfers leadership before its removal. Its directory cannot be used again, but an
// empty one can, with the same ID and the same join list.
func TestRemovedLeaderCanJoinAgain(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		old := f.leader()
		f.remove(old.ID)
		polling.True(f.t, "halt of "+old.ID, func() bool { return f.status(old).State == "halted" })
		polling.True(f.t, "the command in the log", func() bool { return f.kinds()["member.remove"] == 1 })
		if err := old.Stop(); err != nil {
			t.Fatal(err)
		}
		if err := old.Start(); err == nil || !strings.Contains(err.Error(), "was removed from the cluster") {
			t.Fatalf("started with the directory of a removed controller: %v", err)
		}
		if err := os.RemoveAll(old.Dir()); err != nil {
			t.Fatal(err)
		}
		if err := old.Start(); err != nil {
			t.Fatal(err)
		}
		polling.True(f.t, "three voters", func() bool { return f.voters(old) == f.voters(f.leader()) && len(f.status(old).Voters) == 3 })
		if state := f.job(job).State; state != "running" {
			t.Errorf("the job is %s", state)
		}
	})
}

func TestRemovalThatLosesQuorumIsRejected(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		others := f.others(f.leader())
		f.net.Isolate(others[0].ID)
		_, err := f.rc.RemoveMember(t.Context(), others[1].ID)
		refusal, ok := errors.AsType[*client.APIError](err)
		if !ok || refusal.Code != wire.CodeQuorumLost || !strings.Contains(refusal.Message, "1 of 2 voters would be reachable, and 2 are needed (now 2 of 3, and 2 are needed)") {
			t.Errorf("got %v", err)
		}
		f.remove(others[0].ID)
		if _, err := f.rc.RemoveMember(t.Context(), "c9"); err == nil || !strings.Contains(err.Error(), `no such controller "c9"`) {
			t.Errorf("got %v", err)
		}
	})
}

// Of four controllers, one of which is down, only one other can be removed.
func TestRemovalsAtTheSameTimeKeepQuorum(t *testing.T) {
	inFleetFrom(t, 4, nil, func(t *testing.T, f *fleet) {
		others := f.others(f.leader())
		f.net.Isolate(others[0].ID)
		answers := make(chan error, 2)
		for _, n := range others[1:] {
			go func() {
				_, err := f.rc.RemoveMember(t.Context(), n.ID)
				answers <- err
			}()
		}
		removed := 0
		for range others[1:] {
			err := <-answers
			if err == nil {
				removed++
			} else if refusal, ok := errors.AsType[*client.APIError](err); !ok || refusal.Code != wire.CodeQuorumLost {
				t.Errorf("got %v", err)
			}
		}
		if removed != 1 {
			t.Errorf("%d controllers were removed", removed)
		}
		f.submit()
	})
}

// Leadership moves to the named controller, or to one that has the complete log. One that cannot lead
// is refused, and the leader stays.
func TestLeadershipMovesOnlyToAControllerThatCanLead(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		first := f.leader()
		next, away := f.others(first)[0], f.others(first)[1]
		transfer := func(id, want string) {
			t.Helper()
			if done, err := f.rc.TransferLeadership(t.Context(), id); err != nil || done.Leader != want || f.leader().ID != want {
				t.Errorf("transfer to %q: %+v, %v", id, done, err)
			}
		}
		transfer(next.ID, next.ID)
		f.net.Isolate(away.ID)
		for id, why := range map[string]string{away.ID: "is unreachable", "c9": `there is no controller "c9"`} {
			_, err := f.rc.TransferLeadership(t.Context(), id)
			refusal, ok := errors.AsType[*client.APIError](err)
			if !ok || refusal.Code != wire.CodeCannotLead || !strings.Contains(refusal.Message, why) || !next.Controller.Leader().Self {
				t.Errorf("transfer to %s: %v", id, err)
			}
		}
		transfer("", first.ID)
		if state := f.job(job).State; state != "running" {
			t.Errorf("the job is %s", state)
		}
	})
}

// slowReplica needs 20 ms for each entry while slow is true.
type slowReplica struct {
	raftnode.StateMachine
	slow func() bool
}

func (s slowReplica) Apply(index, term uint64, data []byte) ([]command.Result, []command.Event, error) {
	if s.slow() {
		time.Sleep(20 * time.Millisecond)
	}
	return s.StateMachine.Apply(index, term, data)
}

func TestLeadershipIsNotTransferredToAControllerThatReplaysItsLog(t *testing.T) {
	var replaying atomic.Value // its ID
	change := func(id string, _ *ctl.Config, deps *ctl.Deps) {
		deps.Replica = func(inner raftnode.StateMachine) raftnode.StateMachine {
			return slowReplica{inner, func() bool { return replaying.Load() == id }}
		}
	}
	inFleetOf(t, change, func(t *testing.T, f *fleet) {
		others := f.others(f.leader())
		slow, ready := others[0], others[1]
		replaying.Store(slow.ID)
		defer replaying.Store("")
		f.fill()
		if _, err := f.clientOf(ready).TransferLeadership(t.Context(), slow.ID); err == nil || !strings.Contains(err.Error(), "is replaying its log") {
			t.Errorf("transfer to %s: %v", slow.ID, err)
		}
		if done, err := f.clientOf(ready).TransferLeadership(t.Context(), ""); err != nil || done.Leader != ready.ID {
			t.Errorf("transfer to any controller: %+v, %v", done, err)
		}
	})
}
