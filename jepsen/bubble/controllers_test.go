package bubble

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"rcd/client"
	ctl "rcd/controller"
	"rcd/fsm/command"
	"rcd/internal/testing/await"
	"rcd/jepsen/rig"
	"rcd/model"
	"rcd/wire"
)

// hosts maps the names of package rig to addresses: "c1" listens on c1:7001 for peers and agents,
// and on c1:8080 for clients.
type hosts struct{ *Network }

func (h hosts) Listen(name string) (net.Listener, error) {
	if id, ok := strings.CutSuffix(name, "-http"); ok {
		return h.Network.Listen(id + ":8080")
	}
	return h.Network.Listen(name + ":7001")
}

func (h hosts) Dial(ctx context.Context, from, address string) (net.Conn, error) {
	return h.Dialer(from)(ctx, "tcp", address)
}

// fleet contains complete controllers, a simulated host "box" and a client.
type fleet struct {
	t     *testing.T
	rig   rig.Config
	net   *Network
	nodes []*rig.Node
	box   *rig.Host
	rc    *client.Client
}

// inFleet runs a scenario on a fleet with two ready devices.
func inFleet(t *testing.T, scenario func(t *testing.T, f *fleet)) {
	t.Helper()
	inFleetOf(t, nil, scenario)
}

// inFleetOf also changes the configuration of each controller.
func inFleetOf(t *testing.T, change func(id string, config *ctl.Config, deps *ctl.Deps), scenario func(t *testing.T, f *fleet)) {
	t.Helper()
	inFleetFrom(t, 3, change, scenario)
}

// inFleetFrom starts with n controllers.
func inFleetFrom(t *testing.T, n int, change func(id string, config *ctl.Config, deps *ctl.Deps), scenario func(t *testing.T, f *fleet)) {
	t.Helper()
	// yamux keeps stopped timers in a global pool. A timer of an earlier bubble must not be used in
	// this one.
	for range 3 {
		runtime.GC()
	}
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(10 * time.Minute) }) // runs last
		log := slog.New(slog.DiscardHandler)
		if os.Getenv("RC_TEST_LOG") != "" {
			log = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug}))
		}
		f := &fleet{t: t, net: NewNetwork()}
		f.rig = rig.Config{Controllers: n, Dir: t.TempDir(), Network: hosts{f.net}, Logger: log, Change: change}
		var err error
		if f.nodes, err = rig.Open(f.rig); err != nil {
			t.Fatal(err)
		}
		f.box = f.addHost(rig.HostConfig{Name: "box", Devices: 2})
		if f.rc, err = client.New(client.Options{
			Controllers: []string{"http://c1:8080", "http://c2:8080", "http://c3:8080"}, Token: rig.AdminToken, Dial: f.net.Dialer("desk"),
		}); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			f.rc.Close()
			f.box.Stop()
			for _, n := range f.nodes {
				f.net.Heal(n.ID)
				if err := n.Stop(); err != nil {
					t.Errorf("stop %s: %v", n.ID, err)
				}
			}
		})
		polling.True(f.t, "two ready devices", func() bool { return f.state("box:gpu0") == "ready" && f.state("box:gpu1") == "ready" })
		scenario(t, f)
		for lease, n := range f.box.Starts() {
			if n > 1 {
				t.Errorf("law 1: lease %d was started %d times", lease, n)
			}
		}
	})
}

// addHost starts a host on the network of the fleet. By default it has the instance i1, the token of
// agents, and the addresses of three controllers. The caller must stop it.
func (f *fleet) addHost(config rig.HostConfig) *rig.Host {
	config.Instance, config.Token = cmp.Or(config.Instance, "i1"), cmp.Or(config.Token, rig.WorkerToken)
	if config.Addresses == nil {
		config.Addresses = []string{"c1:7001", "c2:7001", "c3:7001"}
	}
	config.Dial, config.Logger = f.net.Dialer(config.Name), f.rig.Logger
	return rig.StartHost(config)
}

// polling waits in virtual time.
var polling = await.Poll{Timeout: 5 * time.Minute, Interval: 50 * time.Millisecond}

func (f *fleet) device(id string) wire.DeviceView {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	views, err := f.rc.Devices(ctx)
	if err != nil {
		return wire.DeviceView{}
	}
	for _, v := range views {
		if v.Device.ID == id {
			return v
		}
	}
	return wire.DeviceView{}
}

func (f *fleet) state(id string) string { return f.device(id).Device.State }

func (f *fleet) leader() *rig.Node {
	f.t.Helper()
	var leader *rig.Node
	polling.True(f.t, "leader", func() bool { leader = rig.Leader(f.nodes); return leader != nil })
	return leader
}

// run submits a job and waits until the host runs it.
func (f *fleet) run(device string) uint64 { f.t.Helper(); return f.runAs(device, "") }

// runAs is run for a job with the given stdio.
func (f *fleet) runAs(device, stdio string) uint64 {
	f.t.Helper()
	job, err := f.rc.Submit(context.Background(), client.SubmitOptions{DeviceID: device, Command: []string{"train"}, Submitter: "ann", Stdio: stdio})
	if err != nil {
		f.t.Fatal(err)
	}
	number, _ := model.ParseJobID(job.ID)
	polling.True(f.t, "start of the job", func() bool {
		for _, n := range f.box.Running() {
			if n == number {
				return true
			}
		}
		return false
	})
	// The report that it runs may still be in flight.
	polling.True(f.t, "running job", func() bool { return f.job(number).State == "running" })
	return number
}

func (f *fleet) job(number uint64) *wire.Job {
	f.t.Helper()
	job, err := f.rc.Job(context.Background(), model.JobID(number))
	if err != nil {
		f.t.Fatal(err)
	}
	return job
}

// reader follows the output of a job in the background.
type reader struct {
	mu   sync.Mutex
	text bytes.Buffer
	done chan error
}

func (r *reader) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.text.Write(p)
}

func (r *reader) String() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.text.String()
}

func (f *fleet) follow(number uint64) *reader {
	r := &reader{done: make(chan error, 1)}
	go func() { r.done <- f.rc.Logs(context.Background(), model.JobID(number), r, true) }()
	return r
}

// printer prints a numbered line every 10 ms until stop is called, which returns the complete
// output.
func (f *fleet) printer(number uint64) (stop func() string) {
	quit, done := make(chan struct{}), make(chan string, 1)
	go func() {
		var all strings.Builder
		for i := 1; ; i++ {
			select {
			case <-quit:
				done <- all.String()
				return
			case <-time.After(10 * time.Millisecond):
			}
			line := fmt.Sprintf("line %d\n", i)
			all.WriteString(line)
			f.box.Print(number, line)
		}
	}()
	return func() string { close(quit); return <-done }
}

// complete waits until the reader ends and compares its output.
func (f *fleet) complete(r *reader, want string) {
	f.t.Helper()
	select {
	case err := <-r.done:
		if err != nil {
			f.t.Errorf("follow: %v", err)
		}
	case <-time.After(10 * time.Minute):
		f.t.Fatal("the reader is still open after ten virtual minutes")
	}
	if got := r.String(); got != want {
		f.t.Errorf("the reader has %d bytes, the job printed %d", len(got), len(want))
	}
}

func TestOutputSurvivesCutLeader(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		r, stop := f.follow(job), f.printer(job)
		time.Sleep(time.Second)
		old := f.leader()
		f.net.Isolate(old.ID)
		polling.True(f.t, "another leader", func() bool {
			for _, n := range f.nodes {
				if n != old && n.Controller.Leader().Self {
					return true
				}
			}
			return false
		})
		before := len(r.String())
		polling.True(f.t, "output through the new leader", func() bool { return len(r.String()) > before })
		f.net.Heal(old.ID)
		time.Sleep(10 * time.Second)
		printed := stop()
		f.box.Exit(job, 7)
		f.complete(r, printed)
		if row := f.job(job); row.State != "failed" || *row.ExitCode != 7 {
			t.Errorf("%s with %v, want failed with 7", row.State, *row.ExitCode)
		}
		if v := f.device("box:gpu0"); v.Device.State != "ready" {
			t.Errorf("the device is %s (%s)", v.Device.State, v.QuarantineReason)
		}
	})
}

func TestCutAgentLinkLosesNoJobOrOutput(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		job, other := f.run("box:gpu0"), f.run("box:gpu1")
		r, stop := f.follow(job), f.printer(job)
		time.Sleep(time.Second)
		f.net.Isolate("box")
		polling.True(f.t, "unknown device", func() bool { return f.state("box:gpu0") == "unknown" })
		f.box.Exit(other, 3) // ends while the host is disconnected
		time.Sleep(20 * time.Second)
		f.net.Heal("box")
		polling.True(f.t, "busy device", func() bool { return f.state("box:gpu0") == "busy" })
		polling.True(f.t, "result of the other job", func() bool { return f.job(other).State == "failed" })
		if code := f.job(other).ExitCode; code == nil || *code != 3 {
			t.Errorf("the job that ended without a connection has exit code %v, want 3", code)
		}
		printed := stop()
		f.box.Exit(job, 0)
		f.complete(r, printed)
	})
}

func TestClusterRestartKeepsLeasesAndOutput(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		r, stop := f.follow(job), f.printer(job)
		time.Sleep(time.Second)
		lease := f.job(job).Lease
		for _, n := range f.nodes {
			if err := n.Stop(); err != nil {
				t.Fatalf("stop %s: %v", n.ID, err)
			}
		}
		time.Sleep(time.Minute)
		for _, n := range f.nodes {
			if err := n.Start(); err != nil {
				t.Fatal(err)
			}
		}
		polling.True(f.t, "busy device", func() bool { return f.state("box:gpu0") == "busy" })
		printed := stop()
		f.box.Exit(job, 0)
		f.complete(r, printed)
		if row := f.job(job); row.State != "succeeded" || row.Lease != lease {
			t.Errorf("%s under %s, want succeeded under %s", row.State, row.Lease, lease)
		}
	})
}

// loseJobs disables the retention of jobs on disconnected hosts.
func (f *fleet) loseJobs() {
	f.t.Helper()
	f.propose(&command.ConfigSet{Settings: []command.Setting{{Name: "retain_disconnected_jobs", Value: 0}}})
}

func TestJobSurvivesSilentHost(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		lease := f.job(job).Lease
		f.net.Isolate("box")
		time.Sleep(20 * time.Minute)
		if state, device := f.job(job).State, f.state("box:gpu0"); state != "running" || device != "unhealthy" {
			t.Errorf("after 20 minutes the job is %s and its device %s", state, device)
		}
		f.net.Heal("box")
		polling.True(f.t, "busy device", func() bool { return f.state("box:gpu0") == "busy" })
		f.box.Exit(job, 5)
		polling.True(f.t, "ready device", func() bool { return f.state("box:gpu0") == "ready" })
		if row := f.job(job); row.State != "failed" || *row.ExitCode != 5 || row.Lease != lease {
			t.Errorf("%+v", row)
		}
	})
}

func TestSilentHostLosesJobsAndReportsLateExitCode(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.loseJobs()
		job := f.run("box:gpu0")
		f.net.Isolate("box")
		time.Sleep(4 * time.Minute)
		if state := f.job(job).State; state != "running" {
			t.Errorf("after four minutes of silence the job is %s", state)
		}
		polling.True(f.t, "lost job", func() bool { return f.job(job).State == "lost" })
		if v := f.device("box:gpu0"); v.Device.State != "unhealthy" {
			t.Errorf("the device of a lost job is %s", v.Device.State)
		}
		f.box.Exit(job, 5)
		f.onlyReaches(f.leader().ID) // a session through a follower would be followed by a direct one
		polling.True(f.t, "late exit code", func() bool { return f.job(job).LateExitCode != nil })
		if row := f.job(job); row.State != "lost" || *row.LateExitCode != 5 {
			t.Errorf("%s with late code %d, want lost with 5", row.State, *row.LateExitCode)
		}
		// The agent process proves, while attached, that no process of the job is left. It needs no
		// restart.
		polling.True(f.t, "ready device", func() bool { return f.state("box:gpu0") == "ready" && f.state("box:gpu1") == "ready" })
		if f.box.Welcomes() != 2 {
			t.Errorf("%d sessions, want 2", f.box.Welcomes())
		}
		kinds := f.kinds()
		if kinds["recover"] != 1 || kinds["agent.register"] != 1 {
			t.Errorf("unexpected commands for the proof of a known agent: %v", kinds)
		}
	})
}

func TestSurvivorsKeepDeviceInQuarantine(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		f.loseJobs()
		f.run("box:gpu0")
		f.net.Isolate("box")
		time.Sleep(4 * time.Minute)
		polling.True(f.t, "unhealthy device", func() bool { return f.state("box:gpu0") == "unhealthy" })
		f.box.SetSurvivors(true)
		f.net.Heal("box")
		time.Sleep(5 * time.Minute)
		if state := f.state("box:gpu0"); state != "unhealthy" {
			t.Errorf("the device is %s despite leftover processes", state)
		}
		f.box.SetSurvivors(false)
		polling.True(f.t, "ready device", func() bool { return f.state("box:gpu0") == "ready" })
	})
}

func TestNoDestructiveVerdictDuringHoldoff(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		f.net.Isolate("box")
		// A new leader every four minutes: none has observed five minutes of silence.
		for range 4 {
			time.Sleep(4 * time.Minute)
			old := f.leader()
			if err := old.Stop(); err != nil {
				t.Fatal(err)
			}
			if err := old.Start(); err != nil {
				t.Fatal(err)
			}
			f.leader()
		}
		if state := f.job(job).State; state != "running" {
			t.Errorf("a leader counted silence from before its epoch: the job is %s", state)
		}
		f.net.Heal("box")
		polling.True(f.t, "busy device", func() bool { return f.state("box:gpu0") == "busy" })
		f.box.Exit(job, 0)
		polling.True(f.t, "end of the job", func() bool { return f.job(job).State == "succeeded" })
	})
}

// TestHelloWithUnknownIndexDelaysNoOtherHost: the host has seen entries that were lost with the majority of the
// controllers. It is admitted, because its jobs continue.
func TestHelloWithUnknownIndexDelaysNoOtherHost(t *testing.T) {
	inFleet(t, func(t *testing.T, f *fleet) {
		job := f.run("box:gpu0")
		rogue := f.addHost(rig.HostConfig{Name: "rogue", Instance: "r1", Devices: 1, Index: 1 << 40})
		defer rogue.Stop()
		time.Sleep(20 * time.Second)
		f.net.Isolate("box")
		cut := time.Now()
		polling.True(f.t, "unknown device", func() bool { return f.state("box:gpu0") == "unknown" })
		if took := time.Since(cut); took > 10*time.Second {
			t.Errorf("the devices of a detached host became unknown after %v, want about 3 s", took)
		}
		f.net.Heal("box")
		healed := time.Now()
		polling.True(f.t, "busy device", func() bool { return f.state("box:gpu0") == "busy" })
		if took := time.Since(healed); took > 5*time.Second {
			t.Errorf("the host was admitted after %v", took)
		}
		if rogue.Welcomes() == 0 {
			t.Error("a host with an index beyond the log was not admitted")
		}
		f.box.Exit(job, 0)
		polling.True(f.t, "end of the job", func() bool { return f.job(job).State == "succeeded" })
	})
}
