package e2e

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"rcd/agent/devlock"
	"rcd/internal/net/pki"
	"rcd/internal/testing/await"
	"rcd/internal/testing/testbuild"
	"rcd/jepsen/addr"
	"rcd/jepsen/internal/ownmachine"
	"rcd/wire"
)

// Binaries contains the paths of the programs under test.
type Binaries struct{ RC, RCD string }

// Build compiles both programs without cgo into dir, with more flags of go build.
func Build(dir string, flags ...string) (Binaries, error) {
	b := Binaries{RC: filepath.Join(dir, "rc"), RCD: filepath.Join(dir, "rcd")}
	if err := testbuild.Program(b.RC, "rcd/cmd/rc", flags...); err != nil {
		return b, err
	}
	return b, testbuild.Program(b.RCD, "rcd/cmd/rcd", flags...)
}

// The tokens of people in every test cluster.
const (
	AdminToken  = "e2e-token-of-an-admin"
	ClientToken = "e2e-token-of-a-client"
)

// WorkerToken is the token of every agent.
var WorkerToken = "e2e-worker-" + rand.Text()

// newKey returns a cluster key. Each cluster needs its own, because an agent blocks a second one for the
// same host of the same cluster on the machine, and tests run at the same time.
func newKey() string { return "e2e-cluster-key-" + rand.Text() }

// Options configures a cluster.
type Options struct {
	Controllers int
	Devices     int
	// Slots is the number of slots of each host.
	Slots int
	// Host is the name of the first host; "": box.
	Host string
	// Labels are further labels of the devices of a host, by its name, such as "a: 1, b: 2". They have
	// 80G unless the text starts with "vram:".
	Labels map[string]string
	// Proxied puts a Proxy in front of each port, so that it can be cut.
	Proxied bool
	// Distant makes the first controller a tie-breaker behind a slow link. It needs Proxied, and more controllers.
	Distant bool
	// Captured lets each Proxy keep the data for Proxy.Sent.
	Captured bool
	// Env is added to the environment of the controllers.
	Env []string
	// Files limits the open files of a controller; 0 keeps the limit of the test.
	Files int
	// Sessions gives each controller its own session, and so its own share of the processors, as rcd dev does.
	Sessions bool
	// Racks is the number of racks, r1 and so on. Controllers are assigned to them in turn, and so are hosts.
	Racks int
	// Data, unless nil, prepares the data directory of each controller, which exists.
	Data func(id, dir string)
	// Disks are the sizes in MiB of the disks of hosts, by their names. Other hosts use the disk of this
	// machine. Without root, Start then skips the test.
	Disks map[string]int64
	// OneFileSystem lets the hosts use the file systems of the test, as they do without root. Jobs in
	// containers need it, because the engine must see what the agent mounts.
	OneFileSystem bool
	// MachineIDs gives each host its own machine ID, so that controllers do not assume that the
	// host shares their machine. It requires Cluster.Separate.
	MachineIDs bool
	// OwnMachines makes the hosts ignore the jobs of other tests. Set it if the test waits for the
	// devices of a lost host to return to service.
	OwnMachines bool
}

// Cluster is a set of real processes.
type Cluster struct {
	t     testing.TB
	bin   Binaries
	Dir   string
	Key   string // the cluster key
	Nodes []*Node
	Agent *Proc
	// Hosts contains Agent and those of AddHost.
	Hosts []*Proc
	// Timeout limits Eventually and MustRC; 0 means a minute and hangTimeout, respectively.
	Timeout time.Duration

	procs *procs
	racks int // see Options.Racks

	first  string            // see Options.Host
	labels map[string]string // see Options.Labels
	disks  map[string]int64  // see Options.Disks
	layout *layout           // nil unless Separate

	ownMachines bool // see Options.OwnMachines
}

// Node is one controller. Peers and agents dial Addr, clients URL.
type Node struct {
	*Proc
	Addr, URL   string
	Peers, HTTP *Proxy // nil unless proxied
}

// Proc is a process that can be killed and restarted with the same arguments.
type Proc struct {
	ID      string
	DataDir string // the path by which the test reaches it
	Rack    string // "" without Options.Racks
	argv    []string
	env     []string
	logPath string
	session bool // see Options.Sessions

	// HostDataDir is the data_dir of an agent. With Cluster.Separate, it is the same on all hosts.
	HostDataDir  string
	config, home string     // of an agent, as paths on its host
	mounts       *namespace // of an agent with Cluster.Separate
	smallDisk    bool

	mu   sync.Mutex
	cmd  *exec.Cmd
	done chan struct{}
}

// pinOf returns the pin of the CA of the cluster with this key.
func pinOf(key string) string {
	a, err := pki.NewAuthority(key)
	if err != nil {
		panic(err) // newKey returns valid keys
	}
	return a.Pin().String()
}

// Start starts a cluster and returns when every device is ready. All processes end with the test.
func Start(t testing.TB, bin Binaries, o Options) *Cluster {
	t.Helper()
	c := &Cluster{t: t, bin: bin, Dir: t.TempDir(), Key: newKey(), procs: new(procs), racks: o.Racks, first: cmp.Or(o.Host, "box"), labels: o.Labels, disks: o.Disks,
		ownMachines: o.OwnMachines}
	if !o.OneFileSystem && canSeparate() {
		c.layout = newLayout(t)
		c.layout.machineIDs = o.MachineIDs
		bin = Binaries{RC: absolute(t, bin.RC), RCD: absolute(t, bin.RCD)} // hosts and the client have other working directories
		c.bin = bin
	} else if len(o.Disks) > 0 {
		t.Skip("hosts have disks only with their own file systems: run the tests as root")
	}
	if o.Proxied {
		if err := checkPeerSocket(); err != nil {
			t.Fatal(err)
		}
	}
	real := addr.Free(t, 2*o.Controllers)
	var join []string
	for i := range o.Controllers {
		n := &Node{Addr: real[2*i], URL: "http://" + real[2*i+1]}
		if o.Proxied {
			n.Peers, n.HTTP = NewProxy(t, real[2*i]), NewProxy(t, real[2*i+1])
			n.Addr, n.URL = n.Peers.Addr(), "http://"+n.HTTP.Addr()
			n.Peers.captures, n.HTTP.captures = o.Captured, o.Captured
			n.Peers.sources = c.procs.sources
		}
		id := fmt.Sprintf("c%d", i+1)
		join = append(join, id+"="+n.Addr)
		n.Proc = &Proc{ID: id, DataDir: filepath.Join(c.Dir, id), logPath: filepath.Join(c.Dir, id+".log"), session: o.Sessions}
		c.Nodes = append(c.Nodes, n)
		c.procs.add(n.Proc)
	}
	for i, n := range c.Nodes {
		n.argv = []string{bin.RCD, "serve", "--data", n.DataDir, "--id", n.ID, "--listen", real[2*i], "--plain-http", real[2*i+1],
			"--bootstrap-expect", fmt.Sprint(o.Controllers), "--join", strings.Join(join, ",")}
		n.env = append(c.controllerEnv(), o.Env...)
		c.placeController(n, i)
		if o.Files > 0 {
			n.argv = append([]string{"sh", "-c", fmt.Sprintf(`ulimit -n %d && exec "$@"`, o.Files), "sh"}, n.argv...)
		}
	}
	if o.Distant {
		c.Nodes[0].SetEnv("RCD_LEAD", "false")
		c.moveAway(c.Nodes[0])
	}
	if o.Data != nil {
		for _, n := range c.Nodes {
			if err := os.Mkdir(n.DataDir, 0o700); err != nil {
				t.Fatal(err)
			}
			o.Data(n.ID, n.DataDir)
		}
	}
	agent := c.newHost("agent", c.first)
	t.Cleanup(c.stop)
	for _, n := range c.Nodes {
		n.Start(t)
	}
	if o.Distant {
		c.Eventually("a hand-over", func() error {
			if leader := c.Leader(); leader == c.Nodes[0] {
				return fmt.Errorf("%s leads", leader.ID)
			}
			return nil
		})
	}
	c.Agent = agent
	c.agentConfig(o.Devices, o.Slots)
	c.Agent.argv = []string{bin.RCD, "agent", "--config", agent.config}
	c.Agent.env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + agent.home, "RC_TOKEN=" + WorkerToken, "RC_CA_PIN=" + c.Pin(), "RCD_LOG_LEVEL=debug"}
	c.startHost(c.Agent)
	c.WaitReady(o.Devices)
	c.waitLevel()
	return c
}

// rack returns the rack of the controller or the host with an index.
func (c *Cluster) rack(i int) string {
	if c.racks == 0 {
		return ""
	}
	return fmt.Sprint("r", i%c.racks+1)
}

// placeController assigns the controller with an index to its rack, if the cluster has racks.
func (c *Cluster) placeController(n *Node, i int) {
	if n.Rack = c.rack(i); n.Rack != "" {
		n.argv = append(n.argv, "--rack", n.Rack)
	}
}

// Pin returns the pin of the CA.
func (c *Cluster) Pin() string { return pinOf(c.Key) }

func (c *Cluster) controllerEnv() []string {
	return []string{"RCD_RAFT_MULTIPLIER=" + cmp.Or(os.Getenv("RCD_RAFT_MULTIPLIER"), "1"), "PATH=" + os.Getenv("PATH"), "HOME=" + c.Dir, "RCD_CLUSTER_KEY=" + c.Key, "RCD_CONFIG=" + os.DevNull, "RCD_LOG_LEVEL=debug",
		"RC_TOKENS=" + AdminToken + ":admin," + ClientToken + ":client," + WorkerToken + ":worker"}
}

// Add starts another controller, which joins the running cluster.
func (c *Cluster) Add() *Node {
	c.t.Helper()
	addrs, id := addr.Free(c.t, 2), fmt.Sprintf("c%d", len(c.Nodes)+1)
	n := &Node{Addr: addrs[0], URL: "http://" + addrs[1]}
	c.Nodes = append(c.Nodes, n)
	n.Proc = &Proc{ID: id, DataDir: filepath.Join(c.Dir, id), logPath: filepath.Join(c.Dir, id+".log"), env: c.controllerEnv()}
	var join []string
	for _, n := range c.Nodes {
		join = append(join, n.ID+"="+n.Addr)
	}
	n.argv = []string{c.bin.RCD, "serve", "--data", n.DataDir, "--id", id, "--listen", addrs[0], "--plain-http", addrs[1],
		"--bootstrap-expect", fmt.Sprint(len(join)), "--join", strings.Join(join, ",")}
	c.placeController(n, len(c.Nodes)-1)
	c.procs.add(n.Proc)
	n.Start(c.t)
	return n
}

// Remove removes a controller from the cluster and deletes its data.
func (c *Cluster) Remove(n *Node) {
	c.t.Helper()
	c.UntilRC("raft", "remove", n.ID) // refused while another controller is slow
	n.End(syscall.SIGTERM)
	if err := os.RemoveAll(n.DataDir); err != nil {
		c.t.Fatal(err)
	}
	c.Nodes = slices.DeleteFunc(slices.Clone(c.Nodes), func(other *Node) bool { return other == n })
}

// Replace removes a controller that has ended, and starts it again without its data. It returns when
// the controller has a vote.
func (c *Cluster) Replace(n *Node) {
	c.t.Helper()
	c.UntilRC("raft", "remove", n.ID)
	c.Rejoin(n)
}

// Rejoin is Replace for a controller that has been removed.
func (c *Cluster) Rejoin(n *Node) {
	c.t.Helper()
	files, err := os.ReadDir(n.DataDir) // the directory can be a mount point
	for _, f := range files {
		// After rc ca rotate, a new controller needs this file, from rcd join or as a copy.
		if f.Name() != "credentials.json" {
			err = cmp.Or(err, os.RemoveAll(filepath.Join(n.DataDir, f.Name())))
		}
	}
	if err != nil {
		c.t.Fatal(err)
	}
	n.Start(c.t)
	c.waitVotes(len(c.Nodes))
}

// waitVotes waits until n controllers have a vote.
func (c *Cluster) waitVotes(n int) {
	c.t.Helper()
	c.Eventually(fmt.Sprintf("%d voters", n), func() error {
		var s wire.RaftStatus
		if err := c.read(c.Leader(), "/v1/raft/status", &s); err != nil {
			return err
		}
		if len(s.Voters) != n || len(s.NonVoters) > 0 {
			return fmt.Errorf("voters %v, others %v", s.Voters, s.NonVoters)
		}
		return nil
	})
}

// waitLevel waits until the cluster has raised its feature level to the one that its controllers
// support.
func (c *Cluster) waitLevel() {
	c.t.Helper()
	c.Eventually("feature level of all controllers", func() error {
		var members wire.Members
		if err := c.read(c.Nodes[0], "/v1/members", &members); err != nil {
			return err
		}
		for _, m := range members.Members {
			if m.Supports != members.FeatureLevel || len(members.Members) != len(c.Nodes) {
				return fmt.Errorf("%+v", members)
			}
		}
		return nil
	})
}

// AddHost starts the agent of another host, with devices like those of the first one, which are
// boards. It returns when the host has registered, and at least that many devices of the cluster are
// ready. The agent ends with the test.
func (c *Cluster) AddHost(name string, devices int) *Proc {
	c.t.Helper()
	config, err := os.ReadFile(filepath.Join(c.Dir, "agent.yaml"))
	if err != nil {
		c.t.Fatal(err)
	}
	p := c.newHost(name, name)
	p.env = c.Agent.env
	path := filepath.Join(c.Dir, name+".yaml")
	text := strings.NewReplacer("host: "+c.first, "host: "+name, "rack: "+c.Agent.Rack, "rack: "+p.Rack,
		c.Agent.HostDataDir, p.HostDataDir, c.labelsOf(c.first), c.labelsOf(name)+", kind: board").Replace(string(config))
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		c.t.Fatal(err)
	}
	p.argv = []string{c.bin.RCD, "agent", "--config", p.config}
	c.t.Cleanup(func() { c.stopAgent(p) })
	c.startHost(p)
	c.Eventually("the devices of "+name, func() error {
		var all []wire.DeviceView
		err := c.read(c.Nodes[0], "/v1/devices", &all)
		registered := slices.ContainsFunc(all, func(d wire.DeviceView) bool { return strings.HasPrefix(d.Device.ID, name+":") })
		ready := slices.DeleteFunc(all, func(d wire.DeviceView) bool { return d.Device.State != "ready" })
		if !registered || len(ready) < devices {
			return fmt.Errorf("registered: %v, %d of %d ready, error %v", registered, len(ready), devices, err)
		}
		return nil
	})
	return p
}

// startHost starts the first agent of a new host.
func (c *Cluster) startHost(agent *Proc) {
	c.t.Helper()
	if c.ownMachines {
		if err := ownmachine.Prepare(agent.DataDir); err != nil {
			c.t.Fatal(err)
		}
	}
	c.procs.add(agent)
	agent.Start(c.t)
	c.Hosts = append(c.Hosts, agent)
}

// labelsOf returns the labels of the devices of a host.
func (c *Cluster) labelsOf(host string) string {
	if strings.HasPrefix(c.labels[host], "vram:") {
		return c.labels[host]
	}
	return strings.TrimSuffix("vram: 80G, "+c.labels[host], ", ")
}

// stopAgent ends an agent and its jobs.
func (c *Cluster) stopAgent(p *Proc) {
	p.Signal(syscall.SIGCONT)
	p.End(syscall.SIGTERM)
	drain := exec.Command(c.bin.RCD, "agent", "drain", "--kill", "--config", p.config)
	drain.Env = p.env
	if text, err := p.output(drain); err != nil {
		c.t.Errorf("drain the agent: %v\n%s", err, text)
	}
	c.checkDevicesLocked(p)
}

// agentConfig writes the configuration of the first host.
func (c *Cluster) agentConfig(devices, slots int) {
	var b strings.Builder
	b.WriteString("controllers:\n")
	for _, n := range c.Nodes {
		fmt.Fprintf(&b, "  - %s\n", n.Addr)
	}
	if c.Agent.Rack != "" {
		fmt.Fprintf(&b, "rack: %s\n", c.Agent.Rack)
	}
	if slots > 0 { // older agents do not know the key
		fmt.Fprintf(&b, "cpu_slots: %d\n", slots)
	}
	fmt.Fprintf(&b, "host: %s\ndata_dir: %q\nrun_as: %d\ndevices:\n", c.first, c.Agent.HostDataDir, os.Getuid())
	for i := range devices {
		fmt.Fprintf(&b, "  - {name: gpu%d, kind: simulated, labels: {%s}}\n", i, c.labelsOf(c.first))
	}
	path := filepath.Join(c.Dir, "agent.yaml")
	if err := os.WriteFile(path, []byte(b.String()), 0o600); err != nil {
		c.t.Fatal(err)
	}
}

// stop ends the agent, its jobs, then the controllers. It prints the logs if the test failed.
func (c *Cluster) stop() {
	if c.Agent != nil {
		c.stopAgent(c.Agent)
	}
	for _, n := range c.Nodes {
		n.Signal(syscall.SIGCONT)
		n.End(syscall.SIGTERM)
		if n.Peers != nil {
			n.Peers.Close()
			n.HTTP.Close()
		}
	}
	if c.t.Failed() {
		c.showLogs()
	}
}

// checkDevicesLocked checks law 1 by the locks that job processes have on their devices.
func (c *Cluster) checkDevicesLocked(agent *Proc) {
	if log, err := os.ReadFile(agent.logPath); err != nil || bytes.Contains(log, []byte(devlock.InUse)) {
		c.t.Errorf("two leases used one device; see the log of %s (%v)", agent.ID, err)
	}
}

func (c *Cluster) showLogs() {
	logs, _ := filepath.Glob(filepath.Join(c.Dir, "*.log"))
	for _, path := range logs {
		text, _ := os.ReadFile(path)
		if len(text) > 20_000 {
			text = text[len(text)-20_000:]
		}
		c.t.Logf("--- %s\n%s", filepath.Base(path), text)
	}
}

// Start runs the process. It must not be running.
func (p *Proc) Start(t testing.TB) {
	t.Helper()
	log, err := os.OpenFile(p.logPath, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	cmd := exec.Command(p.argv[0], p.argv[1:]...)
	cmd.Env, cmd.Stdout, cmd.Stderr = p.env, log, log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: !p.session, Setsid: p.session}
	if err := p.start(cmd); err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	go func() { defer close(done); _ = cmd.Wait() }()
	p.mu.Lock()
	defer p.mu.Unlock()
	p.cmd, p.done = cmd, done
}

// Signal sends sig. It returns an error if the process is not running.
func (p *Proc) Signal(sig syscall.Signal) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd == nil {
		return os.ErrProcessDone
	}
	return p.cmd.Process.Signal(sig)
}

// SetEnv changes the environment from the next start on.
func (p *Proc) SetEnv(name, value string) {
	p.env = append(slices.DeleteFunc(slices.Clone(p.env), func(e string) bool { return strings.HasPrefix(e, name+"=") }), name+"="+value)
}

// pid returns the ID of the last process, or 0.
func (p *Proc) pid() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.cmd == nil {
		return 0
	}
	return p.cmd.Process.Pid
}

// End sends sig and waits until the process has ended; after a minute it kills it.
func (p *Proc) End(sig syscall.Signal) {
	p.Signal(sig)
	p.mu.Lock()
	done := p.done
	p.mu.Unlock()
	if done == nil {
		return
	}
	select {
	case <-done:
	case <-time.After(time.Minute):
		p.Signal(syscall.SIGKILL)
		<-done
	}
}

// Env is the environment of a client.
func (c *Cluster) Env(token string) []string {
	var urls []string
	for _, n := range c.Nodes {
		urls = append(urls, n.URL)
	}
	return []string{"PATH=" + os.Getenv("PATH"), "HOME=" + c.Dir, "USER=ann", "GIT_CONFIG_NOSYSTEM=1",
		"RC_CONTROLLER=" + strings.Join(urls, ","), "RC_TOKEN=" + token}
}

// RC returns the command `rc args…`, not started, with buffers for its output.
func (c *Cluster) RC(ctx context.Context, args ...string) (cmd *exec.Cmd, stdout, stderr *bytes.Buffer) {
	cmd = exec.CommandContext(ctx, c.bin.RC, args...)
	stdout, stderr = new(bytes.Buffer), new(bytes.Buffer)
	cmd.Env, cmd.Stdout, cmd.Stderr = c.Env(AdminToken), stdout, stderr
	if c.Separate() {
		cmd.Dir = c.layout.work
	}
	return cmd, stdout, stderr
}

// hangTimeout is when a command counts as hung. It must allow for an overloaded machine, where creating
// a Python environment alone can take a minute.
const hangTimeout = 5 * time.Minute

// MustRC runs `rc args…` and returns its stdout.
func (c *Cluster) MustRC(args ...string) string {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), cmp.Or(c.Timeout, hangTimeout))
	defer cancel()
	cmd, stdout, stderr := c.RC(ctx, args...)
	if err := cmd.Run(); err != nil {
		c.t.Fatalf("rc %s: %v\n%s%s", strings.Join(args, " "), err, stdout, stderr)
	}
	return stdout.String()
}

// UntilRC runs `rc args…` until it succeeds, and returns its stdout. It is for commands that a busy machine can
// cause to be refused, without an effect.
func (c *Cluster) UntilRC(args ...string) (out string) {
	c.t.Helper()
	c.Eventually("success of rc "+strings.Join(args, " "), func() error {
		cmd, stdout, stderr := c.RC(context.Background(), args...)
		err := cmd.Run()
		if out = stdout.String(); err != nil {
			return fmt.Errorf("%w: %s", err, stderr)
		}
		return nil
	})
	return out
}

// Get sends one request to one node and returns the status and the body. It does not retry.
func (c *Cluster) Get(n *Node, path string) (int, []byte, error) {
	return c.Do(n, http.MethodGet, path, "", nil)
}

// read reads JSON from one node.
func (c *Cluster) read(n *Node, path string, v any) error {
	status, body, err := c.Get(n, path)
	if err == nil && status != http.StatusOK {
		err = fmt.Errorf("%s from %s: status %d: %s", path, n.ID, status, body)
	}
	if err == nil {
		err = json.Unmarshal(body, v)
	}
	return err
}

// Do sends one request to one node, with a deadline of 20 s.
func (c *Cluster) Do(n *Node, method, path, key string, body []byte) (int, []byte, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, method, n.URL+path, bytes.NewReader(body))
	if err != nil {
		return 0, nil, err
	}
	request.Header.Set("Authorization", "Bearer "+AdminToken)
	if key != "" {
		request.Header.Set("Idempotency-Key", key)
	}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, nil, err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return response.StatusCode, text, err
}

// Leader waits for a leader and returns it.
func (c *Cluster) Leader() *Node {
	c.t.Helper()
	var leader *Node
	c.Eventually("a leader", func() error {
		for _, n := range c.Nodes {
			var s wire.RaftStatus
			if c.read(n, "/v1/raft/status", &s) == nil && s.State == "leader" {
				leader = n
				return nil
			}
		}
		return fmt.Errorf("no node reports that it leads")
	})
	return leader
}

// Term returns the leader's term.
func (c *Cluster) Term() uint64 {
	c.t.Helper()
	var s wire.RaftStatus
	if err := c.read(c.Leader(), "/v1/raft/status", &s); err != nil {
		c.t.Fatal(err)
	}
	return s.Term
}

// WaitVoters waits until every controller knows the leader, responds to it and has its log.
func (c *Cluster) WaitVoters() {
	c.t.Helper()
	last := uint64(0) // entry of the log at the first attempt; clients may write more
	c.Eventually("controllers that have caught up", func() error {
		leader := c.Leader()
		for _, n := range c.Nodes {
			var s wire.RaftStatus
			if err := c.read(n, "/v1/raft/status", &s); err != nil || s.Leader != leader.ID {
				return fmt.Errorf("%s knows the leader %q, want %s: %w", n.ID, s.Leader, leader.ID, err)
			}
		}
		var answer wire.RaftPeers
		if err := c.read(leader, "/v1/raft/peers", &answer); err != nil {
			return err
		}
		for _, p := range answer.Peers {
			if p.Leader && last == 0 {
				last = p.LastLog
			}
		}
		for _, p := range answer.Peers {
			if !p.Reachable || p.LastLog < last || len(answer.Peers) != len(c.Nodes) {
				return fmt.Errorf("%s is behind: %+v", p.ID, answer.Peers)
			}
		}
		return nil
	})
}

// WaitReady waits until n devices are ready.
func (c *Cluster) WaitReady(n int) {
	c.t.Helper()
	c.Eventually("ready devices", func() error {
		var devices []wire.DeviceView
		err := c.read(c.Nodes[0], "/v1/devices", &devices)
		ready := slices.DeleteFunc(devices, func(d wire.DeviceView) bool { return d.Device.State != "ready" })
		if len(ready) != n {
			return fmt.Errorf("%d of %d ready, error %v", len(ready), n, err)
		}
		return nil
	})
}

// Eventually repeats check until it succeeds, for up to c.Timeout. This is far above any timeout of
// the system, so that load on the machine does not fail a test.
func (c *Cluster) Eventually(what string, check func() error) {
	c.t.Helper()
	p := polling
	p.Timeout = c.Timeout
	p.NoError(c.t, what, check)
}

// polling makes checks less frequent with time, because many of them start a process.
var polling = await.Poll{Interval: 20 * time.Millisecond, MaxInterval: 250 * time.Millisecond}
