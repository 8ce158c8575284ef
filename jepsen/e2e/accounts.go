package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
)

// ownAccounts gives a host its own /etc, in which useradd puts home directories into its own /tmp.
const ownAccounts = `cp -a /etc /tmp/etc && echo HOME=/tmp/homes >/tmp/etc/default/useradd && mount --bind /tmp/etc /etc`

// UsePrivateAccounts runs a script on each host, and restarts its agent with run_as: per-user. It
// requires Cluster.Separate.
func (c *Cluster) UsePrivateAccounts(script string) {
	c.t.Helper()
	if err := os.Chmod(filepath.Dir(c.bin.RCD), 0o755); err != nil {
		c.t.Fatal(err)
	}
	for _, host := range c.Hosts {
		if host.mounts == nil {
			c.t.Fatalf("%s would create accounts on this machine", host.ID)
		}
		c.OnHost(host, ownAccounts+" && "+script)
		c.reconfigure(host, "run_as: 0", "run_as: per-user")
	}
}

// OnHost runs a script as root on a host, and returns its output.
func (c *Cluster) OnHost(host *Proc, script string) string {
	c.t.Helper()
	out, err := host.output(exec.Command("sh", "-ec", "PATH=$PATH:/usr/sbin; "+script))
	if err != nil {
		c.t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// reconfigure replaces a text in the configuration of a host, and restarts its agent.
func (c *Cluster) reconfigure(host *Proc, from, to string) {
	c.t.Helper()
	config := filepath.Join(c.Dir, host.ID+".yaml")
	text, err := os.ReadFile(config)
	if err != nil {
		c.t.Fatal(err)
	}
	host.End(syscall.SIGTERM)
	if err := os.WriteFile(config, []byte(strings.Replace(string(text), from, to, 1)), 0o600); err != nil {
		c.t.Fatal(err)
	}
	host.Start(c.t)
}
