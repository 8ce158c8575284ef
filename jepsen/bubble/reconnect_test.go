package bubble

import (
	"fmt"
	"testing"
	"time"

	"rcd/client"
	"rcd/fsm/command"
	"rcd/jepsen/rig"
	"rcd/model"
	"rcd/relay/session"
)

// The cluster is large enough for two effects: the hosts spread their reconnects over more than
// unknown_after_ms, and the leader copies job logs in turns instead of keeping a stream open for
// each job.
func TestHostsOfALargeClusterReturnToANewLeaderWithoutEntriesOrStreams(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		const size = 200
		hosts := f.addHosts(size)
		defer func() {
			for _, h := range hosts {
				h.Stop()
			}
		}()
		if _, err := f.rc.SetSettings(t.Context(), map[string]any{"unknown_after_ms": 1000}); err != nil {
			t.Fatal(err)
		}
		var submits []client.SubmitOptions
		for i := range size {
			submits = append(submits, client.SubmitOptions{DeviceID: fmt.Sprintf("host%d:gpu0", i), Command: []string{"train"}, Submitter: "ann"})
		}
		if _, err := f.rc.SubmitAll(t.Context(), submits, ""); err != nil {
			t.Fatal(err)
		}
		time.Sleep(9 * time.Second) // wait for the log streams opened while few jobs ran to end
		sum := func(of func(*rig.Host) int) (n int) {
			for _, h := range hosts {
				n += of(h)
			}
			return n
		}
		entries := func() (starts, silent int) {
			f.commands(func(cmd command.Command) {
				switch body := cmd.Body.(type) {
				case *command.JobStart:
					starts++
				case *command.Sweep:
					silent += len(body.Silent)
				}
			})
			return starts, silent
		}
		sessions, streams := sum((*rig.Host).Welcomes), sum((*rig.Host).Streams)
		startsBefore, _ := entries()

		if _, err := f.rc.TransferLeadership(t.Context(), f.others(f.leader())[0].ID); err != nil {
			t.Fatal(err)
		}
		spread := session.ReconnectSpread(size+1, model.DefaultSettings())
		time.Sleep(spread / 4)
		if back := sum((*rig.Host).Welcomes) - sessions; back > size/2 {
			t.Errorf("%d of %d hosts are back after a quarter of the spread", back, size)
		}
		time.Sleep(spread)
		if back := sum((*rig.Host).Welcomes) - sessions; back != size {
			t.Errorf("%d new sessions after the spread, want %d", back, size)
		}
		time.Sleep(7 * time.Second) // longer than one turn of log copying
		if starts, silent := entries(); starts != startsBefore || silent != 0 {
			t.Errorf("the log has %d more starts and %d reports of silent hosts, want none", starts-startsBefore, silent)
		}
		if n := sum((*rig.Host).Streams) - streams; n != 0 {
			t.Errorf("the leader has opened %d streams for jobs without output", n)
		}
		if running, starts := sum(func(h *rig.Host) int { return len(h.Running()) }), sum(func(h *rig.Host) int { return len(h.Starts()) }); running != size || starts != size {
			t.Errorf("%d jobs run after %d starts, want %d of each", running, starts, size)
		}
	})
}
