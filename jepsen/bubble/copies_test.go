package bubble

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"rcd/agent/spool"
	"rcd/client"
	ctl "rcd/controller"
	"rcd/jepsen/rig"
	"rcd/model"
	"rcd/wire"
)

// copied waits until the given number of controllers have complete copies of n jobs.
func (f *fleet) copied(controllers, n int) {
	f.t.Helper()
	polling.True(f.t, fmt.Sprintf("complete copies of %d jobs", n), func() bool {
		complete := 0
		for _, node := range f.nodes {
			if s := node.Controller.RaftStatus(context.Background()).OutputCopies; s != nil && s.Complete == n {
				complete++
			}
		}
		return complete == controllers
	})
}

// clientOf returns a client that knows only one controller.
func (f *fleet) clientOf(n *rig.Node) *client.Client {
	f.t.Helper()
	c, err := client.New(client.Options{Controllers: []string{"http://" + n.HTTP}, Token: rig.AdminToken, Dial: f.net.Dialer("desk")})
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(c.Close)
	return c
}

// logs reads the output of a job through one controller, and measures the time.
func (f *fleet) logs(n *rig.Node, job uint64) (string, time.Duration) {
	f.t.Helper()
	c := f.clientOf(n)
	var out bytes.Buffer
	began := time.Now()
	if err := c.Logs(context.Background(), model.JobID(job), &out, false); err != nil && !errors.Is(err, client.ErrOutputMissing) {
		f.t.Fatalf("logs of %s through %s: %v", model.JobID(job), n.ID, err)
	}
	return out.String(), time.Since(began)
}

// large returns more bytes than any window.
func large(seed string) string {
	return strings.Repeat(seed+" 0123456789abcdefghijklmnopqrstuvwxyz\n", 60_000)
}

func (f *fleet) stop(n *rig.Node) {
	f.t.Helper()
	if err := n.Stop(); err != nil {
		f.t.Fatal(err)
	}
	f.net.Kill(n.ID)
}

func (f *fleet) restart(n *rig.Node) {
	f.t.Helper()
	f.net.Heal(n.ID)
	if err := n.Start(); err != nil {
		f.t.Fatal(err)
	}
}

func TestOutputSurvivesHostAndAnyController(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		want := large("first") + large("then")
		f.box.Print(job, large("first"))
		f.box.Print(job, large("then"))
		f.box.Exit(job, 0)
		f.copied(3, 1)
		f.box.Stop()
		leader := f.leader()
		for _, gone := range append([]*rig.Node{leader}, f.nodes...) {
			f.stop(gone)
			f.leader()
			for _, n := range f.nodes {
				if n == gone {
					continue
				}
				if got, took := f.logs(n, job); got != want || took > 5*time.Second {
					t.Errorf("%s stopped, through %s: %d bytes of %d, after %v", gone.ID, n.ID, len(got), len(want), took)
				}
			}
			f.restart(gone)
			polling.True(f.t, "a status", func() bool { return gone.Controller.RaftStatus(t.Context()).Leader != "" })
		}
		f.copied(3, 1) // kept on disk
	})
}

// A reader gets the same times from the host, from the next leader and from a copy.
func TestTimesOfOutputSurviveLeaderAndHost(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		const format = "2006-01-02 15:04:05.000 "
		job := f.run("box:gpu0")
		id := model.JobID(job)
		f.box.Print(job, "old\n")
		time.Sleep(time.Minute)
		start := time.Now().UTC()
		first := start.Format(format) + "one\n"
		o := client.LogsOptions{Since: start.Format(time.RFC3339Nano), Zone: time.UTC}
		f.box.Print(job, "one\n")
		r := &reader{done: make(chan error, 1)}
		go func() {
			follow := o
			follow.Follow = true
			r.done <- f.rc.LogsWith(context.Background(), id, r, follow)
		}()
		polling.True(f.t, "the first line", func() bool { return r.String() == first })
		gone := f.leader()
		f.stop(gone)
		f.leader()
		f.restart(gone)
		want := first + time.Now().UTC().Format(format) + "two\n"
		f.box.Print(job, "two\n")
		f.box.Exit(job, 0)
		if err := <-r.done; err != nil || r.String() != want {
			t.Errorf("%q, %v, want %q", r.String(), err, want)
		}
		f.copied(3, 1)
		f.box.Stop()
		var out bytes.Buffer
		if err := f.rc.LogsWith(t.Context(), id, &out, o); err != nil || out.String() != want {
			t.Errorf("from the copy: %q, %v, want %q", &out, err, want)
		}
	})
}

func TestRestartedControllerFetchesCopyFromPeers(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		f.box.Print(job, large("first"))
		away := f.nodes[0]
		if away == f.leader() {
			away = f.nodes[1]
		}
		f.stop(away)
		f.box.Print(job, large("then"))
		f.box.Exit(job, 0)
		f.copied(2, 1)
		f.box.Stop()
		f.restart(away)
		f.copied(3, 1)
		if got, _ := f.logs(away, job); got != large("first")+large("then") {
			t.Errorf("%d bytes", len(got))
		}
	})
}

// Hosts delete old logs, so after a restart they exist only in copies that have yet to be loaded.
func TestLogsAreWholeRightAfterARestart(t *testing.T) {
	for name, leaderHasCopy := range map[string]bool{"own copy": true, "copy of a peer": false} {
		t.Run(name, func(t *testing.T) {
			var loaded atomic.Pointer[time.Time]
			slowDisks := func(id string, config *ctl.Config, deps *ctl.Deps) {
				if id == "c1" && !leaderHasCopy {
					config.OutputCopies.Bytes = 0
				}
				deps.Disk = func(dir string) (size, free int64, err error) {
					for at := loaded.Load(); at != nil && filepath.Base(dir) == "output" && time.Now().Before(*at); at = loaded.Load() {
						time.Sleep(100 * time.Millisecond)
					}
					return 100 << 30, 50 << 30, nil
				}
			}
			inFleetOf(t, slowDisks, func(t *testing.T, f *fleet) {
				job := f.run("box:gpu0")
				f.box.Print(job, "done\n")
				f.box.Exit(job, 0)
				if leaderHasCopy {
					f.copied(3, 1)
				} else {
					f.copied(2, 1)
				}
				f.box.Delete(job)
				for _, n := range f.nodes {
					f.stop(n)
				}
				loaded.Store(new(time.Now().Add(time.Hour)))
				for _, n := range f.nodes {
					f.restart(n)
				}
				first := f.nodes[0]
				polling.True(t, "the host on the first controller", func() bool {
					if f.leader() != first {
						_, _ = f.rc.TransferLeadership(t.Context(), first.ID) // repeated until it succeeds
					}
					return first.Controller.Attached("box")
				})
				loaded.Store(new(time.Now().Add(3 * time.Second)))
				if got, _ := f.logs(first, job); got != "done\n" {
					t.Errorf("%q", got)
				}
			})
		})
	}
}

func TestLeaderWithoutCopyReadsFromPeer(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		f.box.Print(job, large("first"))
		f.box.Exit(job, 0)
		f.copied(3, 1)
		f.box.Stop()
		leader := f.leader()
		if err := os.RemoveAll(filepath.Join(leader.Dir(), "output", fmt.Sprint(job))); err != nil {
			t.Fatal(err)
		}
		if got, took := f.logs(leader, job); got != large("first") || took > 5*time.Second {
			t.Errorf("%d bytes, after %v", len(got), took)
		}
		f.copied(3, 1) // fetched again
		if _, err := os.Stat(filepath.Join(leader.Dir(), "output", fmt.Sprint(job))); err != nil {
			t.Error(err)
		}
	})
}

// cutConn ends after its reader has received some output, if armed.
type cutConn struct {
	net.Conn
	armed *atomic.Bool
	read  int
}

// Read implements net.Conn.
func (c *cutConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if c.read += n; c.read > 1<<20 && c.armed.CompareAndSwap(true, false) {
		c.Close()
	}
	return n, err
}

func TestOutputOfALostHostContinuesAfterAFailedConnectionToAPeer(t *testing.T) {
	var armed atomic.Bool
	cut := func(_ string, _ *ctl.Config, deps *ctl.Deps) {
		dial := deps.DialContext
		deps.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := dial(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return &cutConn{Conn: conn, armed: &armed}, nil
		}
	}
	inFleetOf(t, cut, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		f.box.Print(job, large("first"))
		f.box.Exit(job, 0)
		f.copied(3, 1)
		f.box.Stop()
		time.Sleep(7 * time.Minute) // until the host is written off
		leader := f.leader()
		if err := os.RemoveAll(filepath.Join(leader.Dir(), "output", fmt.Sprint(job))); err != nil {
			t.Fatal(err)
		}
		armed.Store(true)
		if got, _ := f.logs(leader, job); got != large("first") {
			t.Errorf("%d bytes of %d", len(got), len(large("first")))
		}
		if armed.Load() {
			t.Error("no connection failed")
		}
	})
}

func TestOutputLostWithHostIsReportedAsGap(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		f.box.Print(job, "copied\n")
		f.waitLength(job, 7)
		f.box.Withhold(job)
		f.box.Print(job, "lost\n")
		f.box.Exit(job, 0)
		polling.True(f.t, "end of the job", func() bool { return f.job(job).State == "succeeded" })
		f.box.Stop()
		stopped := time.Now()
		r := f.follow(job)
		polling.True(f.t, "the copied output", func() bool { return r.String() == "copied\n" })
		if took := time.Since(stopped); took > 10*time.Second {
			t.Errorf("the copied output arrived after %v", took)
		}
		// Each controller has the copied output.
		for _, n := range f.nodes {
			if got, _ := f.logs(n, job); !strings.HasPrefix(got, "copied\n[rc: bytes missing") {
				t.Errorf("through %s: %q", n.ID, got)
			}
		}
		if err := <-r.done; !errors.Is(err, client.ErrOutputMissing) {
			t.Fatal(err)
		}
		if took := time.Since(stopped); took < 5*time.Minute {
			t.Errorf("the gap was reported after %v, before the host was written off", took)
		}
		if got := r.String(); !strings.HasPrefix(got, "copied\n[rc: 5 bytes missing: host box is not connected]\n") {
			t.Errorf("read %q", got)
		}
	})
}

func TestReturningHostCompletesCopies(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		f.box.Print(job, "copied\n")
		f.waitLength(job, 7)
		f.box.Withhold(job)
		f.box.Print(job, "late\n")
		f.box.Exit(job, 0)
		polling.True(f.t, "end of the job", func() bool { return f.job(job).State == "succeeded" })
		f.net.Isolate("box")
		time.Sleep(7 * time.Minute) // until the host is written off
		f.box.Release(job)
		f.copied(0, 1)
		f.net.Heal("box")
		f.copied(3, 1)
		f.net.Isolate("box")
		for _, n := range f.nodes {
			if got, took := f.logs(n, job); got != "copied\nlate\n" || took > 5*time.Second {
				t.Errorf("through %s: %q after %v", n.ID, got, took)
			}
		}
	})
}

// The copies store one sixth of the output, while the host stores all of it.
func TestLimitedCopyKeepsHeadAndTail(t *testing.T) {
	small := func(_ string, _ *ctl.Config, deps *ctl.Deps) { deps.CopyBytes = spool.MinBound }
	inFleetOf(t, small, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		want := ""
		for i := range 24 {
			text := large(fmt.Sprintf("part %2d", i))[:60_000]
			want += text
			f.box.Print(job, text)
			time.Sleep(time.Second) // so that several pieces are copied
		}
		f.box.Exit(job, 0)
		f.copied(3, 1)
		for _, n := range f.nodes {
			if got, _ := f.logs(n, job); got != want {
				t.Errorf("through %s: %d bytes of %d", n.ID, len(got), len(want))
			}
		}
		f.box.Stop()
		time.Sleep(7 * time.Minute) // until the host is written off
		check := func(n *rig.Node) {
			got, took := f.logs(n, job)
			head, rest, ok := strings.Cut(got, "\n[rc: ")
			cause, tail, _ := strings.Cut(rest, "]\n")
			if !ok || len(head) < spool.MinBound/5 || len(tail) < spool.MinBound/2 || !strings.HasSuffix(cause, " bytes missing: spool bound") ||
				!strings.HasPrefix(want, head) || !strings.HasSuffix(want, tail) || took > 5*time.Second {
				t.Errorf("through %s: head %d, %q, tail %d, after %v", n.ID, len(head), cause, len(tail), took)
			}
		}
		for _, n := range f.nodes {
			check(n)
		}
		leader := f.leader()
		for _, n := range f.nodes { // one copy is enough
			if n != leader {
				if err := os.RemoveAll(filepath.Join(n.Dir(), "output", fmt.Sprint(job))); err != nil {
					t.Fatal(err)
				}
			}
		}
		check(leader)
	})
}

// The disk of the leader is full and later has space again.
func TestFullDiskOnLeaderDoesNotStopOtherCopies(t *testing.T) {
	var full sync.Map // by data directory
	disks := func(_ string, _ *ctl.Config, deps *ctl.Deps) {
		deps.Disk = func(dir string) (size, free int64, err error) {
			if _, is := full.Load(filepath.Dir(dir)); is {
				return 100 << 30, 1 << 30, nil
			}
			return 100 << 30, 50 << 30, nil
		}
	}
	inFleetOf(t, disks, func(t *testing.T, f *fleet) {
		leader := f.leader()
		full.Store(leader.Dir(), true)
		alarmed := func() bool {
			s := leader.Controller.RaftStatus(t.Context())
			return len(s.Alarms) == 1 && s.Alarms[0].Code == wire.AlarmOutputCopies && s.OutputCopies.Stopped != ""
		}
		polling.True(f.t, "an alarm", alarmed)
		job := f.run("box:gpu0")
		f.box.Print(job, large("first"))
		f.box.Exit(job, 0)
		f.copied(2, 1)
		if !alarmed() || leader.Controller.RaftStatus(t.Context()).OutputCopies.Jobs != 0 {
			t.Errorf("%+v", leader.Controller.RaftStatus(t.Context()).OutputCopies)
		}
		f.box.Stop()
		for _, n := range f.nodes {
			if got, took := f.logs(n, job); got != large("first") || took > 5*time.Second {
				t.Errorf("through %s: %d bytes after %v", n.ID, len(got), took)
			}
		}
		full.Clear()
		f.copied(3, 1)
		polling.True(f.t, "no alarm", func() bool { return len(leader.Controller.RaftStatus(t.Context()).Alarms) == 0 })
	})
}

func TestCopiesContinueWhileLeadershipMoves(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		want := ""
		for i := range 6 {
			old := f.leader()
			text := fmt.Sprintf("line %d\n", i)
			want += text
			f.box.Print(job, text)
			f.waitLength(job, int64(len(want)))
			f.net.Isolate(old.ID)
			polling.True(f.t, "another leader", func() bool { l := rig.Leader(f.nodes); return l != nil && l != old })
			f.net.Heal(old.ID)
		}
		f.box.Exit(job, 0)
		f.copied(3, 1)
		f.box.Stop()
		for _, n := range f.nodes {
			if got, _ := f.logs(n, job); got != want {
				t.Errorf("through %s: %q", n.ID, got)
			}
		}
	})
}

// waitLength waits until every controller has copied the given number of bytes of a running job.
func (f *fleet) waitLength(job uint64, length int64) {
	f.t.Helper()
	polling.True(f.t, "copied bytes", func() bool {
		for _, n := range f.nodes {
			segments, _ := filepath.Glob(filepath.Join(n.Dir(), "output", fmt.Sprint(job), "*.seg"))
			size := int64(0)
			for _, s := range segments {
				if info, err := os.Stat(s); err == nil {
					size += info.Size() - 160 - 20 // a header, and one record
				}
			}
			if size < length {
				return false
			}
		}
		return true
	})
}

// More jobs print at intervals than can be copied at once.
func TestMoreJobsThanCopyLinksAreAllCopied(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		const jobs = 100
		farm := f.addHost(rig.HostConfig{Name: "farm", Devices: jobs})
		defer farm.Stop()
		polling.True(f.t, "ready devices", func() bool { return f.state(fmt.Sprintf("farm:gpu%d", jobs-1)) == "ready" })
		for i := range jobs {
			if _, err := f.rc.Submit(t.Context(), client.SubmitOptions{DeviceID: fmt.Sprintf("farm:gpu%d", i), Command: []string{"train"}, Submitter: "ann"}); err != nil {
				t.Fatal(err)
			}
		}
		polling.True(f.t, "running jobs", func() bool { return len(farm.Running()) == jobs })
		for round := range 3 {
			for _, job := range farm.Running() {
				farm.Print(job, "line\n")
			}
			for _, job := range farm.Running() {
				f.waitLength(job, int64(5*(round+1)))
			}
		}
		for _, job := range farm.Running() {
			farm.Exit(job, 0)
		}
		f.copied(3, jobs)
	})
}

func TestANewControllerCopiesOutputAfterTheLog(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		f.box.Print(job, "old\n")
		f.box.Exit(job, 0)
		f.copied(3, 1)
		c4 := f.joinController("c4")
		f.copied(4, 1)
		if voters := f.voters(c4); voters != "c1 c2 c3 c4" {
			t.Errorf("c4 has copied output while the voters are %s", voters)
		}
	})
}

func TestTheLastOldControllerIsRemovedOnlyAfterItsLogsAreCopied(t *testing.T) {
	inFleetFrom(t, 1, nil, func(t *testing.T, f *fleet) {
		const jobs = 130 // more than a controller copies in a second
		for range jobs {
			job := f.run("box:gpu0")
			f.box.Print(job, "old\n")
			f.box.Exit(job, 0)
		}
		f.copied(1, jobs)
		f.joinController("c2")
		f.joinController("c3")
		polling.True(f.t, "a second voter, which starts to copy", func() bool { return f.voters(f.nodes[0]) != "c1" })
		_, err := f.rc.RemoveMember(t.Context(), "c1")
		f.wantRefusal("the removal of the only controller with all logs", err, wire.CodeLogsNotCopied)
		if voters := f.voters(f.nodes[0]); !strings.Contains(voters, "c1") {
			t.Fatalf("after the refusal, the voters are %s", voters)
		}
		f.copied(3, jobs)
		f.remove("c1")
	})
}

func TestANewControllerCopiesOldOutputAtALimitedRate(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		const jobs, perSecond = 130, 100
		for range jobs {
			job := f.run("box:gpu0")
			f.box.Print(job, "old\n")
			f.box.Exit(job, 0)
		}
		f.copied(3, jobs)
		c4 := f.joinController("c4")
		complete := func() int {
			if s := c4.Controller.RaftStatus(t.Context()).OutputCopies; s != nil {
				return s.Complete
			}
			return 0
		}
		polling.True(f.t, "the first copy", func() bool { return complete() > 0 })
		time.Sleep(500 * time.Millisecond)
		if n := complete(); n > perSecond {
			t.Errorf("c4 has copied %d outputs at once", n)
		}
		if n := c4.Controller.RaftStatus(t.Context()).OutputCopies.Waiting; n < jobs-complete() {
			t.Errorf("c4 reports %d waiting outputs", n)
		}
		f.copied(4, jobs)
		polling.True(f.t, "no waiting output", func() bool { return f.status(c4).OutputCopies.Waiting == 0 })
	})
}
