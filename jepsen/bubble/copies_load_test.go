package bubble

import (
	"context"
	"fmt"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"rcd/client"
	ctl "rcd/controller"
	"rcd/jepsen/rig"
)

// countDials makes the controllers count the connections that they open.
func countDials(dials *atomic.Int64) func(string, *ctl.Config, *ctl.Deps) {
	return func(_ string, _ *ctl.Config, deps *ctl.Deps) {
		dial := deps.DialContext
		deps.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			dials.Add(1)
			return dial(ctx, network, address)
		}
	}
}

func TestCopiesOfManyJobsShareConnections(t *testing.T) {
	var dials atomic.Int64
	inFleetOf(t, countDials(&dials), func(t *testing.T, f *fleet) {
		const jobs = 30
		for i := range jobs {
			if i == 1 {
				dials.Store(0)
			}
			job := f.run("box:gpu0")
			f.box.Print(job, "result\n")
			f.box.Exit(job, 0)
			f.copied(3, i+1)
		}
		if n := dials.Load(); n > jobs/3 {
			t.Errorf("the controllers have opened %d connections during %d jobs", n, jobs)
		}
	})
}

// Three times as many jobs run without output as can be copied at once.
func TestSilentJobsDelayNoCopyOfAnEndedJob(t *testing.T) {
	var dials atomic.Int64
	inFleetOf(t, countDials(&dials), func(t *testing.T, f *fleet) {
		const jobs = 192
		farm := f.addHost(rig.HostConfig{Name: "farm", Devices: jobs})
		defer farm.Stop()
		polling.True(f.t, "ready devices", func() bool { return f.state(fmt.Sprintf("farm:gpu%d", jobs-1)) == "ready" })
		dials.Store(0)
		for i := range jobs {
			if _, err := f.rc.Submit(t.Context(), client.SubmitOptions{DeviceID: fmt.Sprintf("farm:gpu%d", i), Command: []string{"train"}, Submitter: "ann"}); err != nil {
				t.Fatal(err)
			}
		}
		polling.True(f.t, "running jobs", func() bool { return len(farm.Running()) == jobs })
		time.Sleep(6 * time.Second)
		// Each of the two followers needs a connection for each of its concurrent copies.
		if n := dials.Swap(0); n > jobs {
			t.Errorf("the controllers have opened %d connections at the start of %d jobs", n, jobs)
		}
		time.Sleep(15 * time.Second)
		if n := dials.Load(); n > jobs/2 {
			t.Errorf("the controllers have opened %d connections while %d jobs printed nothing", n, jobs)
		}
		job := f.run("box:gpu0")
		f.box.Print(job, "result\n")
		f.box.Exit(job, 0)
		ended := time.Now()
		f.copied(3, 1)
		if took := time.Since(ended); took > time.Second { // of virtual time
			t.Errorf("the copies took %v", took)
		}
	})
}
