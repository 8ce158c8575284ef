package bubble

import (
	"slices"
	"testing"
	"time"

	"rcd/fsm/command"
	"rcd/jepsen/rig"
	"rcd/model"
)

// TestTheSecondHostOfAJobStartsRightAfterTheFirst: a heartbeat would take up to two seconds.
func TestTheSecondHostOfAJobStartsRightAfterTheFirst(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		other := f.addHost(rig.HostConfig{Name: "other", Instance: "i2", Devices: 2})
		t.Cleanup(other.Stop)
		time.Sleep(10 * time.Second)
		submit, err := command.Encode(command.Request{}, &command.JobEnqueue{Jobs: []model.JobSpec{
			{Selector: "vram>=40G", Command: []string{"true"}, Submitter: "ann", Hosts: 2, Count: 2},
		}})
		if err != nil {
			t.Fatal(err)
		}
		for range 5 { // a heartbeat could come at the right moment once
			result, _, err := rig.Leader(f.nodes).Controller.Propose(t.Context(), submit)
			if err != nil || result.Code != command.OK {
				t.Fatalf("%+v, %v", result, err)
			}
			time.Sleep(100 * time.Millisecond)
			jobs := slices.Concat(f.box.Running(), other.Running())
			if len(jobs) != 2 {
				t.Fatalf("%v run on two hosts", jobs)
			}
			for _, j := range jobs {
				f.box.Exit(j, 0)
				other.Exit(j, 0)
			}
			time.Sleep(time.Second + 300*time.Millisecond)
		}
	})
}
