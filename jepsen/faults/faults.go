package faults

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"rcd/internal/net/mux"
	"rcd/jepsen/e2e"
	"rcd/jepsen/loopfs"
)

// Target is the cluster that the faults affect. It must be proxied for those of the network.
type Target struct {
	*e2e.Cluster
	T    testing.TB
	Rand *rand.Rand
	// Disks are those of the controllers, by ID; nil if they cannot be broken.
	Disks map[string]*loopfs.FS
	// SmallHost is the agent of a host whose disk can be filled, or nil.
	SmallHost *e2e.Proc
	// Divided is the GPU for the fault Divide, or nil.
	Divided *Divided
	// RoundTrip is the longest round trip between two controllers without a fault.
	RoundTrip time.Duration
	// Severe gives the Slowdowns their longest delays instead of random ones.
	Severe bool

	// HostCalls and FollowerCalls count how often a fault has dropped or delayed data of services: between a host and
	// the leader, and between a follower and the leader.
	HostCalls, FollowerCalls atomic.Int64
}

// Effect is a fault that has begun.
type Effect struct {
	On     string // ID of the controller, or name of the device host or rack; "" for all
	Silent bool   // the agent of the host does not run
	Leader bool   // the leader cannot lead any more
	Ends   bool   // jobs end although their processes continue
	// PowerOff: the jobs that were running have died.
	PowerOff bool
	DiskFull bool   // the disk of the host is full
	Drain    bool   // the host is drained
	Heal     func() // ends the fault; the cluster may need time to recover
	// Prepared is how long the fault's setup took before it killed the leader.
	Prepared time.Duration
	// WriteLimit, unless 0, is how soon a write must succeed after Begin returns, while the fault is
	// still in place.
	WriteLimit time.Duration
	// Evidence, unless nil, describes what the fault did, and reports whether it took effect. Call
	// it after Heal.
	Evidence func() (text string, ok bool)
}

// Fault is a kind of fault.
type Fault struct {
	Name  string
	Begin func(*Target) Effect
}

// These faults are also used by name.
var (
	KillLeader = Fault{"kill-leader", func(t *Target) Effect { return t.Kill(t.Leader()) }}
	StopLeader = Fault{"stop-leader", func(t *Target) Effect { return t.Stop(t.Leader()) }}
	CutLeader  = Fault{"cut-leader", func(t *Target) Effect { return t.Cut(t.Leader()) }}
	KillAgent  = Fault{"kill-agent", killAgent}
	// IsolateFollower cuts a controller off from all others, but not from clients.
	IsolateFollower = Fault{"isolate-follower", func(t *Target) Effect {
		id := t.Follower().ID
		return t.drop(id, func(from, to string) bool { return from == id && to != "" || to == id && from != "" })
	}}
)

// All are all faults. Those of disks need Target.Disks, and those of racks Options.Racks. Only a build with the
// tag "defect" can have a wrong clock, or another boot ID after a loss of power.
var All = slices.Concat([]Fault{
	KillLeader,
	{"kill-follower", func(t *Target) Effect { return t.Kill(t.Follower()) }},
	StopLeader,
	{"stop-follower", func(t *Target) Effect { return t.Stop(t.Follower()) }},
	CutLeader,
	{"cut-follower", func(t *Target) Effect { return t.Cut(t.Follower()) }},
	IsolateFollower,
	{"cut-from-leader", func(t *Target) Effect { return t.cutOneWay(t.Leader(), true) }},
	{"cut-to-leader", func(t *Target) Effect { return t.cutOneWay(t.Leader(), false) }},
	{"cut-link", cutLink},
	{"cut-host", cutHost},
	{"kill-rack", killRack},
	{"cut-rack", cutRack},
	{"slow", func(t *Target) Effect { return t.shapeAll(0, 20*time.Millisecond) }},
	{"lossy", func(t *Target) Effect { return t.shapeAll(0.01, time.Millisecond) }},
	{"narrow", narrow},
	KillAgent,
	{"stop-agent", stopAgent},
	{"restart-all", restartAll},
	{"clock", wrongClock},
	{"kill-shim", killShim},
	{"drain", drain},
	Divide,
	{"rotate-ca", rotateCA},
	{"members", addMember},
	{"wipe-follower", wipeFollower},
	{"restore", restoreBackup},
	{"disk-full", func(t *Target) Effect { return t.breakDisk((*loopfs.FS).Fill, (*loopfs.FS).Empty, false) }},
	{"disk-frozen", func(t *Target) Effect { return t.breakDisk((*loopfs.FS).Freeze, (*loopfs.FS).Thaw, false) }},
	{"disk-read-only", func(t *Target) Effect { return t.breakDisk((*loopfs.FS).Break, (*loopfs.FS).Repair, true) }},
	{fullHost, func(t *Target) Effect {
		return Effect{On: hostName(t.SmallHost.ID), DiskFull: true, Heal: t.SmallHost.FillDisk(t.T)}
	}},
	{"two", two},
	FloodLeader,
	StarveLeader,
	KillInReplay,
}, Slowdowns)

const fullHost = "disk-full-host"

// Find returns the faults with these names, separated by commas, or all for "".
func Find(names string) ([]Fault, error) {
	if names == "" {
		return All, nil
	}
	var found []Fault
	for name := range strings.SplitSeq(names, ",") {
		i := slices.IndexFunc(All, func(f Fault) bool { return f.Name == name })
		if i < 0 {
			return nil, fmt.Errorf("no such fault %q; use some of: %s", name, strings.Join(Names(), ", "))
		}
		found = append(found, All[i])
	}
	return found, nil
}

// Names returns the names of all faults.
func Names() (names []string) {
	for _, f := range All {
		names = append(names, f.Name)
	}
	return names
}

// Follower returns a random controller that does not lead.
func (t *Target) Follower() *e2e.Node {
	leader := t.Leader()
	others := slices.DeleteFunc(slices.Clone(t.Nodes), func(n *e2e.Node) bool { return n == leader })
	return others[t.Rand.IntN(len(others))]
}

// Kill kills a controller, and starts it again at the end.
func (t *Target) Kill(n *e2e.Node) Effect {
	e := Effect{On: n.ID, Leader: n == t.Leader(), Heal: func() { n.Start(t.T) }}
	n.End(syscall.SIGKILL)
	return e
}

// Stop suspends a controller.
func (t *Target) Stop(n *e2e.Node) Effect {
	e := Effect{On: n.ID, Leader: n == t.Leader(), Heal: func() { n.Signal(syscall.SIGCONT) }}
	n.Signal(syscall.SIGSTOP)
	return e
}

// Cut drops all data from and to a controller.
func (t *Target) Cut(n *e2e.Node) Effect {
	leads := n == t.Leader() // before the cut, which ends its leadership
	e := t.drop(n.ID, func(from, to string) bool { return from == n.ID || to == n.ID })
	e.Leader = leads
	n.HTTP.Cut(nil)
	heal := e.Heal
	e.Heal = func() { heal(); n.HTTP.Heal() }
	return e
}

// cutOneWay drops the data from a controller to all other processes, or that in the other direction.
func (t *Target) cutOneWay(n *e2e.Node, outgoing bool) Effect {
	return t.drop(n.ID, func(from, to string) bool { return outgoing && from == n.ID || !outgoing && to == n.ID })
}

// cutLink drops the data between two controllers.
func cutLink(t *Target) Effect {
	i := t.Rand.IntN(len(t.Nodes))
	a, b := t.Nodes[i].ID, t.Nodes[(i+1)%len(t.Nodes)].ID
	return t.drop(a+"-"+b, func(from, to string) bool { return from == a && to == b || from == b && to == a })
}

// cutHost drops the data between a device host and all controllers.
func cutHost(t *Target) Effect {
	_, id := t.host()
	e := t.drop(hostName(id), func(from, to string) bool { return from == id || to == id })
	e.Silent = true
	return e
}

// drop drops the data between the pairs of processes for which which returns true.
func (t *Target) drop(on string, which func(from, to string) bool) Effect {
	return t.shape(on, func(from, to string) e2e.Condition { return e2e.Condition{Drop: which(from, to)} })
}

// shapeAll delays all data by up to delay, and a share of the parts by the time after which TCP repeats a lost packet.
func (t *Target) shapeAll(lost float64, delay time.Duration) Effect {
	const repeated = 200 * time.Millisecond
	return t.shape("", func(string, string) e2e.Condition {
		if rand.Float64() < lost {
			return e2e.Condition{Delay: repeated}
		}
		return e2e.Condition{Delay: rand.N(delay)}
	})
}

// narrow limits each direction between two processes to 1 to 5 Mbit/s. All clients count as one process.
func narrow(t *Target) Effect {
	bits := 1_000_000 * (1 + t.Rand.Int64N(5))
	var mu sync.Mutex // guards links
	links := map[[2]string]*e2e.Rate{}
	return t.shape("", func(from, to string) e2e.Condition {
		mu.Lock()
		defer mu.Unlock()
		link := [2]string{from, to}
		if links[link] == nil {
			links[link] = &e2e.Rate{BitsPerSecond: bits}
		}
		return e2e.Condition{Rate: links[link]}
	})
}

// shape sets the condition of the data from one process to another. An empty ID stands for clients.
func (t *Target) shape(on string, condition func(from, to string) e2e.Condition) Effect {
	proxied := slices.DeleteFunc(slices.Clone(t.Nodes), func(n *e2e.Node) bool { return n.Peers == nil })
	for _, n := range proxied {
		n.Peers.Shape(func(d e2e.Direction) e2e.Condition {
			from, to := d.From, n.ID
			if d.Return {
				from, to = to, from
			}
			c := condition(from, to)
			switch {
			case c == e2e.Condition{}:
			case d.Kind == mux.Services:
				t.HostCalls.Add(1)
			case d.Kind == mux.Calls:
				t.FollowerCalls.Add(1)
			}
			return c
		})
	}
	return Effect{On: on, Heal: func() {
		for _, n := range proxied {
			n.Peers.Heal()
		}
	}}
}

// host returns a random device host and the ID of its agent.
func (t *Target) host() (*e2e.Proc, string) {
	p := t.Hosts[t.Rand.IntN(len(t.Hosts))]
	return p, p.ID
}

// hostName returns the name of the host of an agent. That of the first one is box.
func hostName(id string) string {
	if id == "agent" {
		return "box"
	}
	return id
}

func killAgent(t *Target) Effect {
	p, id := t.host()
	p.End(syscall.SIGKILL)
	return Effect{On: hostName(id), Silent: true, Heal: func() { p.Start(t.T) }}
}

// PowerOff returns the loss of power of one device host.
func PowerOff(host string) Fault {
	return Fault{"power-off", func(t *Target) Effect {
		p := t.Hosts[slices.IndexFunc(t.Hosts, func(p *e2e.Proc) bool { return hostName(p.ID) == host })]
		t.PowerOff(p)
		return Effect{On: host, Silent: true, PowerOff: true, Heal: func() {
			p.Start(t.T)
			t.WaitHosts()
		}}
	}}
}

func stopAgent(t *Target) Effect {
	p, id := t.host()
	p.Signal(syscall.SIGSTOP)
	return Effect{On: hostName(id), Silent: true, Heal: func() { p.Signal(syscall.SIGCONT) }}
}

// restartAll restarts the controllers one after the other, as for an upgrade. The upgrade guide waits
// for each controller to replay its log. This fault only waits until one could take over as the leader.
func restartAll(t *Target) Effect {
	for _, n := range t.Nodes {
		t.Eventually("a ready controller besides "+n.ID, func() error {
			for _, other := range t.Nodes {
				if other == n && len(t.Nodes) > 1 {
					continue
				}
				if status, _, err := t.Get(other, "/readyz"); err == nil && status == http.StatusOK {
					return nil
				}
			}
			return errors.New("none is ready")
		})
		n.End(syscall.SIGTERM)
		n.Start(t.T)
		t.WaitVoters()
	}
	return Effect{Heal: func() {}}
}

// wrongClock restarts a controller with a clock that is wrong by up to an hour.
func wrongClock(t *Target) Effect {
	n := t.Nodes[t.Rand.IntN(len(t.Nodes))]
	set := func(offset time.Duration) {
		n.End(syscall.SIGTERM)
		n.SetEnv("CLOCK_OFFSET", offset.String())
		n.Start(t.T)
	}
	set(time.Duration(t.Rand.IntN(7200)/10*10-3595) * time.Second) // at least 5 s, so that it is a problem
	return Effect{On: n.ID, Heal: func() { set(0) }}
}

// killShim kills the supervisors of all jobs on a host.
func killShim(t *Target) Effect {
	p, id := t.host()
	for _, shim := range p.Shims() {
		_ = shim.Kill() // fails if the job has ended in the meantime
	}
	return Effect{On: hostName(id), Ends: true, Heal: func() {}}
}

// drain drains a host without a deadline, which preempts its preemptible jobs.
func drain(t *Target) Effect {
	_, id := t.host()
	t.UntilRC("drain", hostName(id), "--detach")
	return Effect{On: hostName(id), Drain: true, Heal: func() { t.UntilRC("undrain", hostName(id)) }}
}

// rotateCA replaces the CA of the cluster.
func rotateCA(t *Target) Effect {
	t.Eventually("new CA", func() error { // a controller that does not respond within 3 s prevents it
		cmd, _, stderr := t.RC(t.T.Context(), "ca", "rotate")
		if err := cmd.Run(); err != nil {
			return fmt.Errorf("%w: %s", err, stderr)
		}
		return nil
	})
	var credentials struct{ Secret string }
	data, err := os.ReadFile(filepath.Join(t.Nodes[0].DataDir, "credentials.json"))
	if err == nil {
		err = json.Unmarshal(data, &credentials)
	}
	if err != nil {
		t.T.Fatal(err)
	}
	t.Key = credentials.Secret // for controllers that join
	return Effect{Heal: func() {}}
}

// addMember adds a controller, and removes it at the end.
func addMember(t *Target) Effect {
	n := t.Add()
	t.WaitVoters()
	return Effect{On: n.ID, Heal: func() { t.Remove(n) }}
}

// wipeFollower kills a follower, and replaces it by one without data at the end. That one receives a
// snapshot if the leader has already truncated its log.
func wipeFollower(t *Target) Effect {
	n := t.Follower()
	// Like an operator, wait until the output also exists elsewhere (docs/operate/controllers.md).
	t.Eventually("other controller with the copies of output", func() error {
		if slices.ContainsFunc(t.Nodes, func(other *e2e.Node) bool { return other != n && t.hasCopies(other) }) {
			return nil
		}
		return errors.New("all are still copying")
	})
	n.End(syscall.SIGKILL)
	t.UntilRC("raft", "remove", n.ID) // it can take long, and is part of the fault
	return Effect{On: n.ID, Heal: func() { t.Rejoin(n) }}
}

// hasCopies reports whether a controller has copied all output, except for that of the last jobs.
func (t *Target) hasCopies(n *e2e.Node) bool {
	const recent = 100 // hosts keep 1,000 jobs
	s, err := t.tryRaftStatus(n)
	return err == nil && s.OutputCopies != nil && s.OutputCopies.Waiting <= recent
}

// restoreBackup saves a backup, and restores it at the end. That begins a new generation, and must not
// change any job (docs/operate/monitoring.md), so the clients continue.
func restoreBackup(t *Target) Effect {
	file := filepath.Join(t.T.TempDir(), "backup")
	t.UntilRC("raft", "snapshot", "save", file)
	return Effect{Heal: func() { t.UntilRC("raft", "snapshot", "restore", file, "--yes") }}
}

// two begins two faults of different processes at once: an agent and a controller, or a controller and the network.
func two(t *Target) Effect {
	first := []func(*Target) Effect{killAgent, cutHost, func(t *Target) Effect { return t.shapeAll(0.01, 5*time.Millisecond) }}[t.Rand.IntN(3)](t)
	leader := t.Kill(t.Leader())
	return Effect{On: first.On, Silent: first.Silent, Leader: true, Heal: func() { leader.Heal(); first.Heal() }}
}

// Possible reports whether the target can have the fault.
func (f Fault) Possible(t *Target) bool {
	if strings.HasSuffix(f.Name, "-rack") {
		// A rack must not contain a majority, as it does with one controller.
		return t.Nodes[0].Rack != "" && len(t.Nodes) >= 3
	}
	if f.Name == KillInReplay.Name {
		return len(t.Nodes) >= 3 // it writes while a follower is down
	}
	if slices.ContainsFunc(Slowdowns, func(s Fault) bool { return s.Name == f.Name }) {
		return len(t.Nodes) >= 3 // a write must succeed without the leader
	}
	if f.Name == Divide.Name {
		return t.Divided != nil
	}
	if f.Name == fullHost {
		return t.SmallHost != nil
	}
	return t.Disks != nil || !strings.HasPrefix(f.Name, "disk-")
}

// breakDisk breaks the disk of a controller. After some faults, an operator must restart it.
func (t *Target) breakDisk(begin, end func(*loopfs.FS), restart bool) Effect {
	n := t.Nodes[t.Rand.IntN(len(t.Nodes))]
	disk := t.Disks[n.ID]
	begin(disk)
	return Effect{On: n.ID, Heal: func() {
		if restart {
			n.End(syscall.SIGTERM)
		}
		end(disk)
		if restart {
			n.Start(t.T)
		}
	}}
}
