package links

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"rcd/internal/testing/sandbox"
	"rcd/wire"
)

const (
	client     = "laptop"
	adminToken = "token-of-the-admin-0"
	agentToken = "token-of-the-agents-0"
)

var (
	controllers = []string{"c1", "c2", "c3", "c4", "c5"}
	// hosts have names with which they fetch their files from different controllers.
	hosts    = []string{"box1", "box4", "box8"}
	machines = slices.Concat(controllers, hosts, []string{client})
)

func ipOf(machine string) string { return fmt.Sprint("10.77.0.", 1+slices.Index(machines, machine)) }

// on returns the arguments that run a command on a machine.
func on(machine string, argv ...string) []string {
	return append([]string{"nsenter", "--net=/run/netns/" + machine}, argv...)
}

// cluster is a set of controllers and hosts.
type cluster struct {
	site     *sandbox.Site
	programs string
	voters   []string // the controllers that run
	agents   []string // the hosts that run
	gpus     int      // GPUs per host
	servers  map[string]*sandbox.Server
}

// newCluster describes a cluster of three hosts with one device each.
func newCluster(site *sandbox.Site, programs string, voters int) cluster {
	return cluster{
		site: site, programs: programs, voters: controllers[:voters], agents: hosts, gpus: 1,
		servers: map[string]*sandbox.Server{},
	}
}

func (c *cluster) address(controller string) string { return ipOf(controller) + ":7400" }

// start connects the machines, and starts their programs.
func (c *cluster) start(ctx context.Context, mbit int) error {
	if err := c.shell(ctx, "ip link add switch up type bridge"); err != nil {
		return err
	}
	for _, machine := range machines {
		if err := errors.Join(c.connect(ctx, machine), c.limit(ctx, machine, mbit)); err != nil {
			return err
		}
	}
	return c.startServers(ctx)
}

// connect creates a machine's network namespace and attaches it to the bridge named "switch".
func (c *cluster) connect(ctx context.Context, machine string) error {
	return c.shell(ctx, fmt.Sprintf(`ip netns add %[1]s
		ip link add %[1]s up master switch type veth peer name eth0 netns %[1]s
		ip -n %[1]s link set lo up
		ip -n %[1]s link set eth0 up
		ip -n %[1]s address add %[2]s/24 dev eth0`, machine, ipOf(machine)))
}

func (c *cluster) shell(ctx context.Context, script string) error {
	_, err := c.site.Run(ctx, "sh", "-ec", "PATH=$PATH:/usr/sbin\n"+script)
	return err
}

// limit sets the rate of a machine's link. Its buffer is that of a switch, and its burst lasts 6 ms.
func (c *cluster) limit(ctx context.Context, machine string, mbit int) error {
	queue := fmt.Sprintf("root tbf rate %dmbit burst %d latency 20ms", mbit, max(750*mbit, 4000))
	return c.shell(ctx, fmt.Sprintf("tc qdisc replace dev %[1]s %[2]s; tc -n %[1]s qdisc replace dev eth0 %[2]s", machine, queue))
}

func (c *cluster) startServers(ctx context.Context) error {
	out, err := c.site.Run(ctx, filepath.Join(c.programs, "rcd"), "secrets")
	if err != nil {
		return err
	}
	secrets := map[string]string{}
	for word := range strings.FieldsSeq(out) {
		name, value, _ := strings.Cut(word, "=")
		secrets[name] = value
	}
	var addresses, members []string
	for _, id := range c.voters {
		addresses, members = append(addresses, c.address(id)), append(members, id+"="+c.address(id))
	}
	for i, id := range c.voters {
		err = errors.Join(err, c.serve(id, "serve", fmt.Sprintf(
			"id: %s\ndata: %s\nlisten: %q\nbootstrap_expect: %d\njoin: ['%s']\ncluster_key: %q\ntokens: ['%s:admin', '%s:agent']\n",
			id, c.site.Path(id), addresses[i], len(c.voters), strings.Join(members, "', '"), secrets["RCD_CLUSTER_KEY"], adminToken, agentToken)))
	}
	var devices []string
	for i := range c.gpus {
		devices = append(devices, fmt.Sprintf("{name: gpu%d, kind: simulated}", i))
	}
	for _, name := range c.agents {
		err = errors.Join(err, c.serve(name, "agent", fmt.Sprintf(
			"host: %s\ndata_dir: %s\ncontrollers: ['%s']\ntoken: %s\nca_pin: %q\nrun_as: '0'\ndevices: [%s]\n",
			name, c.site.Path(name), strings.Join(addresses, "', '"), agentToken, secrets["RC_CA_PIN"], strings.Join(devices, ", "))))
	}
	c.site.Env = append(c.site.Env, "RC_TOKEN="+adminToken, "RC_CA_PIN="+secrets["RC_CA_PIN"], "RC_CONTROLLER="+strings.Join(addresses, ","))
	for _, name := range c.agents {
		if err == nil {
			err = sandbox.Until(ctx, "the host "+name, func(ctx context.Context) error {
				_, err := c.rc(ctx, "run", "-d", name+":gpu0", "--", "true")
				return err
			})
		}
	}
	return err
}

// serve starts rcd on a machine. Its PATH has only the programs of the jobs, and no container engine.
func (c *cluster) serve(machine, verb, config string) (err error) {
	path := c.site.Path(machine + ".yaml")
	if err := os.WriteFile(path, []byte(config), 0o600); err != nil {
		return err
	}
	tools := c.site.Path("bin")
	if err := os.MkdirAll(tools, 0o755); err != nil {
		return err
	}
	for _, name := range []string{"true", "date", "sh", "head", "cp", "sleep"} {
		if err := os.Symlink("/bin/"+name, filepath.Join(tools, name)); err != nil && !errors.Is(err, os.ErrExist) {
			return err
		}
	}
	env := []string{"PATH=" + tools, "HOME=" + c.site.Dir}
	c.servers[machine], err = c.site.Start(env, on(machine, filepath.Join(c.programs, "rcd"), verb, "--config", path)...)
	return err
}

// rc runs the client on its machine, and returns its stdout.
func (c *cluster) rc(ctx context.Context, args ...string) (string, error) {
	out, err := c.site.Run(ctx, on(client, append([]string{filepath.Join(c.programs, "rc")}, args...)...)...)
	return strings.TrimSpace(out), err
}

// followers waits until all controllers are voters, and returns those that do not lead.
func (c *cluster) followers(ctx context.Context) (ids []string, err error) {
	err = sandbox.Until(ctx, "the followers", func(ctx context.Context) error {
		out, err := c.rc(ctx, "raft", "peers", "-o", "json")
		var peers []wire.RaftPeer
		if err = errors.Join(err, json.Unmarshal([]byte(out), &peers)); err != nil {
			return err
		}
		ids = nil
		for _, p := range peers {
			if p.Voter && p.Reachable && !p.Leader {
				ids = append(ids, p.ID)
			}
		}
		if len(ids) != len(c.voters)-1 {
			return errors.New(out)
		}
		return nil
	})
	return ids, err
}
