package dev

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"rcd/internal/ident"
	"rcd/internal/net/pki"
)

// plan is the part of a cluster that stays the same at each start.
type plan struct {
	Controllers []planned `json:"controllers"`
	Devices     int       `json:"devices"`
	ClusterKey  string    `json:"cluster_key"`
	CAPin       pki.Pin   `json:"ca_pin"`
	AdminToken  string    `json:"admin_token"`
	WorkerToken string    `json:"worker_token"`

	hosts []host
	gpus  bool // use the GPUs of this machine instead of simulated devices
	parts int  // of the last simulated device; 0: it is whole
}

type planned struct {
	ID     string `json:"id"`
	Listen string `json:"listen"`
}

const (
	planFile = "dev.json"
	// firstPort is the port of the first controller, if it is free, so that firewalls and forwarded
	// ports work with the next cluster, too. rcd serve uses 7400.
	firstPort = 7401
)

var (
	errControllers = errors.New("--controllers must be 1, 3 or 5")
	errDevices     = errors.New("--devices must be between 1 and 64")
	errParts       = errors.New("--parts must be between 2 and 16")
	errOtherSize   = errors.New("this data directory contains a cluster of a different size")
)

// loadPlan reads the plan of an existing cluster, or creates and stores a new one. The ports of a new
// one are those from port on, or others if these are not free. With port 0, they are random.
func loadPlan(dir string, controllers, devices, port int) (plan, error) {
	if controllers != 1 && controllers != 3 && controllers != 5 {
		return plan{}, errControllers
	}
	if devices < 1 || devices > 64 {
		return plan{}, errDevices
	}
	path := filepath.Join(dir, planFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		p, err := newPlan(controllers, devices, port)
		if err != nil {
			return plan{}, err
		}
		return p, storePlan(path, p)
	}
	if err != nil {
		return plan{}, fmt.Errorf("read the cluster layout: %w", err)
	}
	var p plan
	if err := json.Unmarshal(data, &p); err != nil {
		return plan{}, fmt.Errorf("read the cluster layout %s: %w; remove the directory to start with a new cluster", path, err)
	}
	if len(p.Controllers) != controllers {
		return plan{}, fmt.Errorf("%w: it has %d controllers; use --controllers %d or another --data", errOtherSize, len(p.Controllers), len(p.Controllers))
	}
	if p.Devices != devices {
		p.Devices = devices
		return p, storePlan(path, p)
	}
	return p, nil
}

func newPlan(controllers, devices, port int) (plan, error) {
	addrs, err := freeAddrs(controllers, port)
	if err != nil {
		return plan{}, err
	}
	p := plan{
		Devices:     devices,
		ClusterKey:  ident.New(),
		AdminToken:  "admin-" + ident.New(),
		WorkerToken: "worker-" + ident.New(),
	}
	authority, err := pki.NewAuthority(p.ClusterKey)
	if err != nil {
		return plan{}, err
	}
	p.CAPin = authority.Pin()
	for i := range controllers {
		p.Controllers = append(p.Controllers, planned{
			ID:     fmt.Sprintf("c%d", i+1),
			Listen: addrs[i],
		})
	}
	return p, nil
}

// freeAddrs returns unused loopback addresses: with the ports from port on if possible and port is not
// 0, or random ones. The random ones are below those that the kernel gives to outgoing connections,
// which could use them before the controllers listen.
func freeAddrs(n, port int) ([]string, error) {
	const lowest, highest = 20_000, 32_000
	var err error
	for range 100 {
		if port == 0 {
			port = lowest + rand.IntN(highest-lowest)
		}
		var addrs []string
		for i := range n {
			addr := fmt.Sprintf("127.0.0.1:%d", port+i)
			if err = reservePort(port+i, addr); err != nil {
				break
			}
			addrs = append(addrs, addr)
		}
		if err == nil {
			return addrs, nil
		}
		port = 0
	}
	return nil, fmt.Errorf("find a free port: %w", err)
}

// reservePort returns an error if a process listens on this address, or if another rcd dev has chosen
// the port for a controller that does not listen yet. The kernel ends the reservation with this process.
func reservePort(port int, addr string) error {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	// A name that begins with @ belongs to the network of this process, as the port does, and is no file.
	if err := unix.Bind(fd, &unix.SockaddrUnix{Name: fmt.Sprintf("@rcd-dev-%d", port)}); err != nil {
		unix.Close(fd)
		return fmt.Errorf("reserve port %d: %w", port, err)
	}
	l, err := net.Listen("tcp", addr) // only now: a moment earlier, it could fail the controller of the other rcd dev
	if err != nil {
		unix.Close(fd)
		return err
	}
	return l.Close()
}

func storePlan(path string, p plan) error {
	data, err := json.MarshalIndent(p, "", "  ")
	if err != nil {
		return err
	}
	if err := os.WriteFile(path, append(data, '\n'), 0o600); err != nil {
		return fmt.Errorf("store the cluster layout: %w", err)
	}
	return nil
}

func (p plan) join() string {
	var pairs []string
	for _, c := range p.Controllers {
		pairs = append(pairs, c.ID+"="+c.Listen)
	}
	return strings.Join(pairs, ",")
}

// environment returns the environment variables with which rc can reach the cluster.
func (p plan) environment() map[string]string {
	var urls []string
	for _, c := range p.Controllers {
		urls = append(urls, "https://"+c.Listen)
	}
	return map[string]string{
		"RC_CONTROLLER": strings.Join(urls, ","),
		"RC_TOKEN":      p.AdminToken,
		"RC_CA_PIN":     p.CAPin.String(),
	}
}

// simulated returns the number of simulated devices of each host.
func (p plan) simulated() int {
	if p.gpus {
		return 0
	}
	return p.Devices
}

// devSlots is the number of jobs without a GPU that run at the same time.
const devSlots = 2

// agentConfig writes the configuration of an agent beside its data directory, and returns its path.
func (p plan) agentConfig(name, dataDir string) (string, error) {
	var b strings.Builder
	b.WriteString("controllers:\n")
	for _, c := range p.Controllers {
		fmt.Fprintf(&b, "  - %s\n", c.Listen)
	}
	// Use the name of the user, or the number if it has no name.
	runAs := strconv.Itoa(os.Getuid())
	if u, err := user.LookupId(runAs); err == nil {
		runAs = u.Username
	}
	fmt.Fprintf(&b, "host: %s\ndata_dir: %q\nrun_as: %q\ncpu_slots: %d\ndevices:\n", name, dataDir, runAs, devSlots)
	if p.gpus {
		b.WriteString("  - auto\n")
	}
	for i := range p.simulated() {
		fmt.Fprintf(&b, "  - name: gpu%d\n    kind: simulated\n    labels: {vram: 80G, simulated: \"true\"}\n", i)
	}
	if p.parts > 0 {
		fmt.Fprintf(&b, "    parts: %d\n", p.parts)
	}
	if err := p.simulateUse(dataDir); err != nil {
		return "", fmt.Errorf("simulate the use of the devices: %w", err)
	}
	path := dataDir + ".yaml"
	if err := os.WriteFile(path, []byte(b.String()), 0o600); err != nil {
		return "", fmt.Errorf("write the configuration of the agent: %w", err)
	}
	return path, nil
}

// simulateUse makes the simulated devices report a load while a command runs on them. It keeps the files
// that the user has written.
func (p plan) simulateUse(dataDir string) error {
	dir := filepath.Join(dataDir, "utilisation")
	for i := range p.simulated() {
		file := filepath.Join(dir, fmt.Sprintf("gpu%d", i))
		if _, err := os.Stat(file); err == nil {
			continue
		}
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
		if err := os.WriteFile(file, []byte("demo\n"), 0o600); err != nil {
			return err
		}
	}
	return nil
}
