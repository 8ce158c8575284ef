package bubble

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/agent/spool"
	"rcd/client"
	ctl "rcd/controller"
	"rcd/controller/copies"
	"rcd/jepsen/rig"
	"rcd/model"
)

// A controller that starts without a connection has only the state of its last snapshot. It used to
// delete the copies of all later jobs one minute after its start, because it did not know the jobs.
func TestControllerWithoutQuorumKeepsCopies(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		f.box.Print(job, large("first"))
		f.box.Exit(job, 0)
		f.copied(3, 1)
		f.box.Stop()
		for _, n := range f.nodes {
			f.stop(n)
		}
		for _, n := range f.nodes {
			f.restart(n)
			time.Sleep(5 * time.Minute)
			f.stop(n)
		}
		for _, n := range f.nodes {
			f.restart(n)
		}
		f.leader()
		f.copied(3, 1)
		for _, n := range f.nodes {
			if got, took := f.logs(n, job); got != large("first") || took > 5*time.Second {
				t.Errorf("through %s: %d bytes after %v", n.ID, len(got), took)
			}
		}
	})
}

// The gap that the host reported was forwarded although every other controller had a complete copy.
func TestOutputLostOnHostIsReadFromCopy(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		want := large("first")
		f.box.Print(job, want)
		f.box.Exit(job, 0)
		f.copied(3, 1)
		f.box.Damage(job, 1000, 500_000)
		leader := f.leader()
		if err := os.RemoveAll(filepath.Join(leader.Dir(), "output", fmt.Sprint(job))); err != nil {
			t.Fatal(err)
		}
		for _, n := range f.nodes {
			if got, took := f.logs(n, job); got != want || took > 5*time.Second {
				at, _, _ := strings.Cut(got, "]")
				t.Errorf("through %s: %d bytes of %d after %v, the first gap at %d", n.ID, len(got), len(want), took, len(at))
			}
		}
	})
}

// A copy with a flipped bit used to be replaced by any other copy, even by a much shorter one.
func TestDamagedCopyIsKeptUntilReplaced(t *testing.T) {
	bounds := func(id string, _ *ctl.Config, deps *ctl.Deps) {
		if id != "c1" {
			deps.CopyBytes = spool.MinBound
		}
	}
	inFleetOf(t, bounds, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		want := large("first")
		f.box.Print(job, want)
		f.box.Exit(job, 0)
		f.copied(3, 1)
		c1 := f.nodes[0]
		segments, err := filepath.Glob(filepath.Join(c1.Dir(), "output", fmt.Sprint(job), "*.seg"))
		if err != nil || len(segments) != 1 {
			t.Fatal(segments, err)
		}
		raw, err := os.ReadFile(segments[0])
		if err != nil {
			t.Fatal(err)
		}
		raw[len(raw)*9/10] ^= 1
		if err := os.WriteFile(segments[0], raw, 0o600); err != nil {
			t.Fatal(err)
		}
		f.box.Stop()
		time.Sleep(7 * time.Minute) // until the host is written off
		for range 3 {
			if got, _ := f.logs(f.leader(), job); len(got) < len(want)/2 {
				t.Errorf("%d bytes of %d", len(got), len(want))
			}
			time.Sleep(5 * time.Minute)
		}
	})
}

// Running jobs use up the limit, so large copies are rejected while small ones still fit. The alarm
// used to be raised and cleared each time.
func TestFullCopyLimitIsLoggedOnce(t *testing.T) {
	var mu sync.Mutex
	var logs bytes.Buffer
	change := func(_ string, config *ctl.Config, deps *ctl.Deps) {
		config.OutputCopies = copies.Limit{Bytes: 1 << 20}
		deps.Logger = slog.New(slog.NewTextHandler(writerFunc(func(p []byte) (int, error) {
			mu.Lock()
			defer mu.Unlock()
			return logs.Write(p)
		}), nil))
	}
	inFleetOf(t, change, func(t *testing.T, f *fleet) {
		const jobs = 8
		farm := f.addHost(rig.HostConfig{Name: "farm", Devices: jobs})
		defer farm.Stop()
		polling.True(f.t, "ready devices", func() bool { return f.state(fmt.Sprintf("farm:gpu%d", jobs-1)) == "ready" })
		for i := range jobs {
			if _, err := f.rc.Submit(t.Context(), client.SubmitOptions{DeviceID: fmt.Sprintf("farm:gpu%d", i), Command: []string{"train"}, Submitter: "ann"}); err != nil {
				t.Fatal(err)
			}
		}
		polling.True(f.t, "running jobs", func() bool { return len(farm.Running()) == jobs })
		for _, job := range farm.Running() {
			farm.Print(job, large("x")[:200_000])
		}
		for range 600 {
			for _, job := range farm.Running() {
				farm.Print(job, "x\n")
			}
			time.Sleep(100 * time.Millisecond)
		}
		mu.Lock()
		defer mu.Unlock()
		n := strings.Count(logs.String(), "copying of output stopped")
		t.Logf("logged %d times", n)
		if n < 1 || n > 2*3 {
			t.Errorf("logged %d times by three controllers within a minute", n)
		}
	})
}

type writerFunc func([]byte) (int, error)

func (w writerFunc) Write(p []byte) (int, error) { return w(p) }

// A leader waited on the host for each job that the host had deleted. These waits used all slots, so
// that it copied neither old nor new output, and the host deleted the only copy of the new one.
func TestALeaderDoesNotWaitForOutputThatTheHostHasDeleted(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		var jobs []uint64
		for range 130 { // more than twice the slots
			job := f.run("box:gpu0")
			f.box.Print(job, "old\n")
			f.box.Exit(job, 0)
			jobs = append(jobs, job)
		}
		f.copied(3, len(jobs))
		for _, job := range jobs {
			f.box.Delete(job)
		}
		c4 := f.joinController("c4")
		polling.True(f.t, "the vote of c4", func() bool { return f.voters(f.leader()) == "c1 c2 c3 c4" })
		if _, err := f.rc.TransferLeadership(t.Context(), c4.ID); err != nil {
			t.Fatal(err)
		}
		polling.True(f.t, "the host at c4", func() bool { return f.status(c4).Attached == 1 })
		began := time.Now()
		var out bytes.Buffer
		if err := f.clientOf(c4).Logs(t.Context(), model.JobID(jobs[0]), &out, true); err != nil || out.String() != "old\n" || time.Since(began) > 3*time.Second {
			t.Errorf("a reader received %q, %v after %v", &out, err, time.Since(began))
		}
		f.copied(4, len(jobs))
		if took := time.Since(began); took > 4*time.Second {
			t.Errorf("the leader needed %v for its copies", took)
		}
	})
}
