package main

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"text/tabwriter"
	"time"

	"rcd/internal/clock"
	"rcd/jepsen/e2e"
	"rcd/jepsen/faults"
	"rcd/wire"
)

const (
	// followGoal is the longest time in which hosts must attach and output must continue.
	followGoal = time.Second
	// readerAge is how long the readers have been connected when the leader fails.
	readerAge = time.Second
)

// failoverOptions are those of the measurement of failovers.
type failoverOptions struct {
	kills, stops, cuts int
	hosts              int           // whose agents must attach to the next leader
	writers            int           // other clients, which write all the time
	load               time.Duration // how long to count elections
	logs               string        // directory for the logs, or ""
}

// failoverMain runs the command "failover", and returns its exit code. A missed goal is not a failure.
func failoverMain(args []string) int {
	var o failoverOptions
	flags := flag.NewFlagSet("chaos failover", flag.ExitOnError)
	flags.IntVar(&o.kills, "kills", 20, "leaders to kill")
	flags.IntVar(&o.stops, "stops", 20, "leaders to suspend")
	flags.IntVar(&o.cuts, "cuts", 20, "leaders to cut off from the network")
	flags.IntVar(&o.hosts, "hosts", 10, "number of device hosts")
	flags.IntVar(&o.writers, "writers", 0, "number of clients that write all the time")
	flags.DurationVar(&o.load, "load", 10*time.Minute, "how long to count elections while jobs use all processors")
	flags.StringVar(&o.logs, "logs", "", "directory in which to keep the logs of all processes")
	dir := flags.String("bin", "", "directory with rc and rcd to use, instead of building them")
	flags.Parse(args)
	if flags.NArg() > 0 {
		fmt.Fprintf(os.Stderr, "chaos: unexpected argument %q\n", flags.Arg(0))
		return 2
	}
	p := newProgram(os.Stderr)
	var slowest time.Duration
	p.run(func() {
		var tags []string
		if os.Getuid() != 0 {
			tags = []string{"-tags", "defect"} // see e2e.Cluster.CheckSources
		}
		bin, err := programs(p, *dir, tags...)
		if err != nil {
			p.Fatal(err)
		}
		slowest = failover(p, os.Stdout, bin, o)
	})
	if p.Failed() {
		return 2
	}
	fmt.Printf("hosts and log streams recovered within %v; the goal is %v\n", slowest.Round(time.Millisecond), followGoal)
	return 0
}

// failover prints how long the cluster needs after the loss of its leader, and whether it keeps its leader while jobs
// use all processors. It returns the longest time of hosts and output, and has no assertions about times, because they
// depend on the machine.
func failover(p *program, out io.Writer, bin e2e.Binaries, o failoverOptions) (slowest time.Duration) {
	table := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "leader\tnumber\tnext write\tgoal\tlast host\treader of the leader\treader of a follower")
	for _, kind := range []struct {
		name, goal string
		number     int
		proxied    bool // the port of a killed controller must refuse connections, which a proxy does not
		fail       leaderFault
	}{
		{"killed", "30ms, 150ms", o.kills, false, (*followed).kill},
		{"suspended", "500ms", o.stops, false, (*followed).suspend},
		{"cut off", "500ms", o.cuts, true, (*followed).cut},
	} {
		if kind.number <= 0 {
			continue
		}
		p.part(func(t *program) {
			if o.logs != "" {
				t.Cleanup(func() { t.keepLogs(filepath.Join(o.logs, kind.name), nil) })
			}
			f := newFollowed(t, bin, o.hosts, kind.proxied)
			for range o.writers {
				f.startWriter()
			}
			var writes, attached, atLeader, atFollower durations
			for i := range kind.number {
				took := f.loseLeader(kind.fail)
				writes, attached = append(writes, took.write), append(attached, took.hosts)
				atLeader, atFollower = append(atLeader, took.atLeader), append(atFollower, took.atFollower)
				slowest = max(slowest, took.hosts, took.atLeader, took.atFollower)
				t.Logf("%s %s %d of %d: write %v, hosts %v, output at the leader %v, at a follower %v",
					time.Now().Format(time.TimeOnly), kind.name, i+1, kind.number, took.write, took.hosts, took.atLeader, took.atFollower)
			}
			if o.writers > 0 && f.otherWrites.Load() == 0 {
				t.Fatal("the cluster accepted no write of the other clients, so these times do not show their effect")
			}
			fmt.Fprintf(table, "%s\t%d\t%v\t%s\t%v\t%v\t%v\n", kind.name, kind.number, writes, kind.goal, attached, atLeader, atFollower)
		})
	}
	table.Flush()
	fmt.Fprintf(out, "times are the median and the maximum, with %d hosts on %d cores\n", max(o.hosts, 1), runtime.NumCPU())
	fmt.Fprintf(out, "for readers they are the longest pause of output; the goal for hosts and readers is %v\n", followGoal)
	if o.load > 0 {
		p.part(func(t *program) { countElections(t, out, bin, o.load) })
	}
	return slowest
}

// followed is a cluster with a job whose output is followed.
type followed struct {
	faults.Target
	job         string
	writes      int
	otherWrites atomic.Int64 // accepted, see startWriter
}

func newFollowed(t testing.TB, bin e2e.Binaries, hosts int, proxied bool) *followed {
	c := e2e.Start(t, bin, e2e.Options{Controllers: 3, Devices: 1, Proxied: proxied})
	if err := c.CheckSources(); proxied && err != nil {
		t.Logf("cuts of the network are incomplete: %v", err)
	}
	for n := 2; n <= hosts; n++ {
		c.AddHost(fmt.Sprintf("host%d", n), n)
	}
	id := strings.TrimSpace(c.MustRC("run", "--detach", "-d", "box:gpu0", "--", "sh", "-c", "while :; do echo; sleep 0.01; done"))
	return &followed{Target: faults.Target{Cluster: c, T: t}, job: id}
}

// startWriter starts a client that writes until the end of the test. The logs of the followers then often differ.
func (f *followed) startWriter() {
	var wait sync.WaitGroup
	ctx, cancel := context.WithCancel(f.T.Context())
	f.T.Cleanup(func() { cancel(); wait.Wait() })
	wait.Go(func() {
		for i := 0; clock.Sleep(ctx, 5*time.Millisecond) == nil; i++ {
			if status, _, _ := f.Do(f.Nodes[i%len(f.Nodes)], http.MethodPost, "/v1/hosts/box/undrain", "", nil); status == http.StatusOK {
				f.otherWrites.Add(1)
			}
		}
	})
}

// leaderFault begins a fault of the leader, and returns the function that ends it. It returns at once, because the time runs.
type leaderFault func(*followed, *e2e.Node) (heal func())

func (f *followed) kill(n *e2e.Node) func() {
	n.Signal(syscall.SIGKILL)
	return func() { n.End(syscall.SIGKILL); n.Start(f.T) }
}

func (f *followed) suspend(n *e2e.Node) func() {
	n.Signal(syscall.SIGSTOP)
	return func() { n.Signal(syscall.SIGCONT) }
}

// cut separates a controller from the other ones, from hosts and from clients.
func (f *followed) cut(n *e2e.Node) func() { return f.Cut(n).Heal }

// recovery contains the times of one failover.
type recovery struct {
	write, hosts time.Duration // until a write is accepted, and until all hosts are attached
	// atLeader and atFollower are the longest pauses of output, by the controller to which its reader was connected.
	atLeader, atFollower time.Duration
}

// loseLeader lets the leader fail while each controller has a reader, and ends the fault again.
func (f *followed) loseLeader(fail leaderFault) (took recovery) {
	readers := map[*e2e.Node]*pauses{}
	for i, n := range f.Nodes {
		lines, stop := f.followLines(slices.Concat(f.Nodes[i:], f.Nodes[:i]))
		defer stop()
		readers[n] = lines
	}
	time.Sleep(readerAge)
	old := f.Leader()
	other := f.Nodes[(slices.Index(f.Nodes, old)+1)%len(f.Nodes)]
	for _, lines := range readers {
		lines.reset()
	}
	began := time.Now()
	heal := fail(f, old)
	f.writes++
	f.repeat("accepted write", 0, func() bool {
		// The job stays in the queue.
		body := []byte(`{"submitter":"ann","device_id":"box:gpu0","command":["true"]}`)
		status, _, _ := f.Do(other, http.MethodPost, "/v1/jobs", fmt.Sprint("write-", f.writes), body)
		return status == http.StatusCreated
	})
	took.write = time.Since(began)
	f.repeat("leader with all hosts", 5*time.Millisecond, func() bool {
		return slices.ContainsFunc(f.Nodes, func(n *e2e.Node) bool { return n != old && f.attached(n) == len(f.Hosts) })
	})
	took.hosts = time.Since(began)
	// The first lines can be from before the fault.
	since := time.Now().Add(200 * time.Millisecond)
	for n, lines := range readers {
		var pause time.Duration
		f.repeat("output", time.Millisecond, func() (ok bool) { pause, ok = lines.longest(since); return ok })
		if n == old {
			took.atLeader = pause
		} else {
			took.atFollower = max(took.atFollower, pause)
		}
	}
	heal()
	f.WaitVoters()
	f.repeat("end of the replay", time.Millisecond, func() bool {
		status, _, _ := f.Get(old, "/v1/devices") // a read waits for it
		return status == http.StatusOK
	})
	return took
}

// repeat calls done until it returns true. Unlike Eventually, it keeps the pause short.
func (f *followed) repeat(what string, pause time.Duration, done func() bool) {
	for began := time.Now(); !done(); time.Sleep(pause) {
		if time.Since(began) > time.Minute {
			f.T.Fatalf("no %s within a minute", what)
		}
	}
}

// attached returns the number of agents that are attached to a controller.
func (f *followed) attached(n *e2e.Node) int {
	var s wire.RaftStatus
	if _, text, err := f.Get(n, "/v1/raft/status"); err != nil || json.Unmarshal(text, &s) != nil {
		return 0
	}
	return s.Attached
}

// pauses measures the time between lines.
type pauses struct {
	mu    sync.Mutex // guards the next fields
	last  time.Time
	worst time.Duration
}

func (p *pauses) line() {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	p.worst, p.last = max(p.worst, now.Sub(p.last)), now
}

func (p *pauses) reset() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.worst = 0
}

// longest returns the longest pause since the last reset, and whether a line has arrived after since.
func (p *pauses) longest(since time.Time) (time.Duration, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.worst, p.last.After(since)
}

// followLines reads the output of the job until stop is called. rc gets the controllers in this order, and
// connects to the first. It returns after the first line.
func (f *followed) followLines(nodes []*e2e.Node) (p *pauses, stop func()) {
	var urls []string
	for _, n := range nodes {
		urls = append(urls, n.URL)
	}
	cmd, _, stderr := f.RC(f.T.Context(), "logs", "-f", f.job)
	cmd.Env = append(cmd.Env, "RC_CONTROLLER="+strings.Join(urls, ","))
	in, out := io.Pipe()
	cmd.Stdout = out
	if err := cmd.Start(); err != nil {
		f.T.Fatal(err)
	}
	p = new(pauses)
	var reading sync.WaitGroup
	reading.Go(func() {
		for lines := bufio.NewScanner(in); lines.Scan(); {
			p.line()
		}
	})
	f.repeat("first line", time.Millisecond, func() bool { _, ok := p.longest(time.Time{}); return ok })
	return p, func() {
		_ = cmd.Process.Kill()
		if _ = cmd.Wait(); f.T.Failed() {
			f.T.Logf("rc logs: %s", stderr)
		}
		_ = out.Close()
		reading.Wait()
	}
}

// durations are measured times. There is at least one.
type durations []time.Duration

// String returns the median and the maximum.
func (d durations) String() string {
	sorted := slices.Sorted(slices.Values(d))
	return fmt.Sprintf("%v, %v", sorted[len(d)/2].Round(time.Millisecond), sorted[len(d)-1].Round(time.Millisecond))
}

// countElections prints the number of elections while jobs use all processors. It needs many jobs, because Linux can give
// all processes of one job a single share.
func countElections(t testing.TB, out io.Writer, bin e2e.Binaries, length time.Duration) {
	jobs := min(8*runtime.NumCPU(), 64)
	c := e2e.Start(t, bin, e2e.Options{Controllers: 3, Devices: jobs, Sessions: true})
	before := c.Term()
	loops := strings.Repeat("while :; do :; done & ", 16*runtime.NumCPU()/jobs) // 16 processes for each core
	for i := range jobs {
		c.MustRC("run", "--detach", "-d", fmt.Sprintf("box:gpu%d", i), "--", "sh", "-c", loops+"wait")
	}
	t.Logf("counting elections for %v", length)
	select {
	case <-time.After(length):
		fmt.Fprintf(out, "elections in %v, while %d jobs use all cores: %d\n", length, jobs, c.Term()-before)
	case <-t.Context().Done():
	}
}
