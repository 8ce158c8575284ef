package main

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"text/tabwriter"
	"time"

	"rcd/jepsen/e2e"
	"rcd/jepsen/faults"
	"rcd/jepsen/rig"
)

// failoverHosts is the number of simulated hosts that must attach to the next leader.
const failoverHosts = 10

// failover measures how long the cluster needs after the loss of its leader, and whether it keeps its leader while jobs
// use all processors.
func failover(t *testing.T) {
	bin := programs(t)
	fmt.Printf("%s; %s\n", machine(t), time.Now().Format(time.DateOnly))
	out := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(out, "leader\tnumber\tnext accepted write\tlast host attached\tlongest pause of output\t(median, maximum)")
	t.Run("killed", func(t *testing.T) {
		// Without proxies, because the port of a dead controller must refuse connections.
		loseLeaders(t, out, newFollowed(t, bin, false), "killed", options.kills, func(n *e2e.Node) func() {
			n.Signal(syscall.SIGKILL)
			return func() { n.End(syscall.SIGKILL); n.Start(t) }
		})
	})
	t.Run("silent", func(t *testing.T) {
		f := newFollowed(t, bin, true)
		target := &faults.Target{Cluster: f.Cluster, T: t, Rand: rand.New(rand.NewPCG(1, 1))}
		loseLeaders(t, out, f, "suspended", options.stops, func(n *e2e.Node) func() {
			n.Signal(syscall.SIGSTOP)
			return func() { n.Signal(syscall.SIGCONT) }
		})
		loseLeaders(t, out, f, "cut off", options.cuts, func(n *e2e.Node) func() { return target.Cut(n).Heal })
	})
	out.Flush()
	if options.load > 0 {
		t.Run("load", func(t *testing.T) { keepLeader(t, bin) })
	}
	fmt.Println(machine(t))
}

// followed is a cluster with simulated hosts, and a job whose output is followed.
type followed struct {
	*e2e.Cluster
	hosts []*rig.Host
	lines *pauses
}

func newFollowed(t *testing.T, bin e2e.Binaries, proxied bool) *followed {
	f := &followed{Cluster: e2e.Start(t, bin, e2e.Options{Controllers: 3, Devices: 1, Proxied: proxied, Env: []string{"RCD_CONFIG=" + options.config}})}
	for i := range failoverHosts {
		f.hosts = append(f.hosts, join(t, f.Cluster, fmt.Sprintf("h%d", i), 1))
	}
	f.WaitReady(1 + failoverHosts)
	id := strings.TrimSpace(f.MustRC("run", "--detach", "-d", "box:gpu0", "--", "sh", "-c", "while :; do echo; sleep 0.01; done"))
	f.lines = follow(t, f.Cluster, id)
	return f
}

// loseLeaders lets n leaders fail one after the other, and prints how long clients and hosts notice it. fail returns a
// function that ends the fault.
func loseLeaders(t *testing.T, out io.Writer, f *followed, name string, n int, fail func(*e2e.Node) (heal func())) {
	var writes, attached, pauses figures
	for i := range n {
		old := f.Leader()
		other := f.Nodes[(slices.Index(f.Nodes, old)+1)%len(f.Nodes)]
		welcomes := make([]int, len(f.hosts))
		for i, h := range f.hosts {
			welcomes[i] = h.Welcomes()
		}
		f.lines.reset()
		begun := time.Now()
		heal := fail(old)
		write(t, f.Cluster, other, fmt.Sprintf("%s-%d", name, i))
		writes = append(writes, time.Since(begun))
		for i, h := range f.hosts {
			for h.Welcomes() == welcomes[i] {
				if time.Since(begun) > time.Minute {
					t.Fatalf("host h%d did not attach to the next leader", i)
				}
				time.Sleep(time.Millisecond)
			}
		}
		attached = append(attached, time.Since(begun))
		pauses = append(pauses, f.lines.longest())
		fmt.Fprintf(os.Stderr, "%s %s: write %v, hosts %v, output %v\n", old.ID, name, writes[i], attached[i], pauses[i])
		heal()
		f.WaitVoters()
	}
	if n > 0 {
		fmt.Fprintf(out, "%s\t%d\t%s\t%s\t%s\n", name, n, writes.short(), attached.short(), pauses.short())
	}
}

// write submits a job through n until it is accepted. The job stays in the queue.
func write(t *testing.T, c *e2e.Cluster, n *e2e.Node, key string) {
	for begun := time.Now(); ; {
		status, answer, err := c.Do(n, http.MethodPost, "/v1/jobs", key, []byte(`{"submitter":"bench","device_id":"box:gpu0","command":["true"]}`))
		if status == http.StatusCreated {
			return
		}
		if time.Since(begun) > time.Minute {
			t.Fatalf("no write was accepted: %d %s %v", status, answer, err)
		}
	}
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

// longest returns the longest pause since the last reset. It waits until lines have arrived for some time, because
// the first ones can be from before the fault.
func (p *pauses) longest() time.Duration {
	for called := time.Now(); ; {
		p.mu.Lock()
		worst, last := p.worst, p.last
		p.mu.Unlock()
		if last.Sub(called) > 200*time.Millisecond {
			return worst
		}
		time.Sleep(time.Millisecond)
	}
}

// follow reads the output of a job until the end of the test.
func follow(t *testing.T, c *e2e.Cluster, id string) *pauses {
	cmd, _, stderr := c.RC(t.Context(), "logs", "-f", id)
	in, out := io.Pipe()
	cmd.Stdout = out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	p := &pauses{last: time.Now()}
	first := make(chan struct{})
	begin := sync.OnceFunc(func() { close(first) })
	go func() {
		for lines := bufio.NewScanner(in); lines.Scan(); {
			p.line()
			begin()
		}
	}()
	t.Cleanup(func() {
		cmd.Process.Kill()
		if _ = cmd.Wait(); t.Failed() {
			t.Logf("rc logs: %s", stderr)
		}
		out.Close()
	})
	<-first
	return p
}

// short is String without the number.
func (f figures) short() string {
	slices.Sort(f)
	return fmt.Sprintf("%v, %v", f[len(f)/2].Round(time.Millisecond), f[len(f)-1].Round(time.Millisecond))
}

// keepLeader counts the elections while jobs use all processors. It needs many jobs, because Linux can give all
// processes of one job a single share.
func keepLeader(t *testing.T, bin e2e.Binaries) {
	jobs := min(8*runtime.NumCPU(), 64)
	c := e2e.Start(t, bin, e2e.Options{Controllers: 3, Devices: jobs, Sessions: true, Env: []string{"RCD_CONFIG=" + options.config}})
	before := c.Term()
	loops := strings.Repeat("while :; do :; done & ", 16*runtime.NumCPU()/jobs) // 16 processes for each core
	for i := range jobs {
		c.MustRC("run", "--detach", "-d", fmt.Sprintf("box:gpu%d", i), "--", "sh", "-c", loops+"wait")
	}
	time.Sleep(options.load)
	fmt.Printf("elections in %v, while %d jobs use all %d cores: %d\n", options.load, jobs, runtime.NumCPU(), c.Term()-before)
}
