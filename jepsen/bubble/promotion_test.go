package bubble

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"rcd/client"
	ctl "rcd/controller"
	"rcd/fsm/command"
	"rcd/raftnode"
)

// delayedTable is a lease table that applies each log entry with a delay.
type delayedTable struct {
	raftnode.StateMachine
	perEntry *atomic.Int64 // the delay, as a time.Duration
}

func (d delayedTable) Apply(index, term uint64, data []byte) ([]command.Result, []command.Event, error) {
	time.Sleep(time.Duration(d.perEntry.Load()))
	return d.StateMachine.Apply(index, term, data)
}

func TestANewControllerVotesOnlyAfterItsReplay(t *testing.T) {
	for name, busy := range map[string]bool{"idle": false, "busy": true} {
		t.Run(name, func(t *testing.T) {
			var perEntry atomic.Int64
			inFleetFrom(t, 1, func(id string, _ *ctl.Config, deps *ctl.Deps) {
				if id == "c2" {
					deps.Replica = func(table raftnode.StateMachine) raftnode.StateMachine { return delayedTable{table, &perEntry} }
				}
			}, func(t *testing.T, f *fleet) {
				f.run("box:gpu0")
				submit := func() {
					if _, err := f.rc.Submit(t.Context(), client.SubmitOptions{DeviceID: "box:gpu0", Command: []string{"train"}, Submitter: "ann"}); err != nil {
						t.Fatal(err)
					}
				}
				for range 30 {
					submit()
				}
				perEntry.Store(int64(time.Second))
				c1, c2 := f.nodes[0], f.joinController("c2")
				time.Sleep(20 * time.Second)
				s := f.status(c1)
				if len(s.NonVoters) != 1 || !strings.HasPrefix(s.NonVoters[0].Waiting, "replaying") {
					t.Fatalf("voters %v and non-voters %+v, want c2 to wait for its replay", s.Voters, s.NonVoters)
				}
				// Keep the cluster so busy that c2 has almost never applied the newest entry. It
				// must still become a voter.
				const pace = 100 * time.Millisecond
				perEntry.Store(int64(pace * 9 / 10))
				for began := time.Now(); f.voters(c2) != "c1 c2"; time.Sleep(pace) {
					if time.Since(began) > 2*time.Minute {
						t.Fatalf("no vote: %+v", f.status(c1).NonVoters)
					}
					if busy {
						submit()
					}
				}
			})
		})
	}
}
