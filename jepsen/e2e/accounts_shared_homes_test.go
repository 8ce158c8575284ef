package e2e

import (
	"os/exec"
	"strings"
	"testing"
)

func TestAnAccountWithoutAHomeWorksOnceHomesAreLocal(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "mkdir /tmp/homes; mount -t tmpfs none /tmp/homes")
	c.awaitAccounts("per-user")
	// usermod --home fails while any process on this machine has the account's ID, which depends only
	// on the name. No other test may use these names.
	hana, ivan := c.colleague("hana"), c.colleague("ivan")
	ivan.wants("rc run -n -- pwd", "/tmp/homes/rc-ivan")
	c.onHost(c.Agent, "mount -o remount,ro /tmp/homes")
	hana.fails("rc run -n -- pwd", "useradd -D -b /var/home")

	c.onHost(c.Agent, "useradd -D -b /tmp/local")
	hana.wants("rc run -n -d box:gpu0 -- pwd & rc run -n -d box:cpu/0 -- pwd; wait $!", "/tmp/local/rc-hana\n/tmp/local/rc-hana")
	hana.wants("rc run -n -- sh -c 'echo ~rc-hana'", "/tmp/local/rc-hana")
	ivan.wants("rc run -n -- pwd", "/tmp/homes/rc-ivan")

	// A home directory that is only out of reach must not be replaced by an empty one.
	c.onHost(c.Agent, "useradd -D -b /tmp/other; mount -t tmpfs -o ro none /tmp/homes; usermod --home /tmp/homes/server/rc-ivan rc-ivan")
	ivan.fails("rc run -n -- pwd", "create the home directory")
}

// The test drops the capabilities that let root override file permissions. Root is then denied
// access, as it would be by a file server with root squash.
func TestInitExplainsAHomeThatRootCannotEnter(t *testing.T) {
	t.Parallel()
	if _, err := exec.LookPath("setpriv"); err != nil {
		t.Skip("the test needs setpriv, of util-linux")
	}
	c := startPerUser(t, "true")
	c.onHost(c.Agent, `mkdir -p /etc/rc /tmp/homes/ann/rc/bin; printf 'run_as: per-user\ndevices: [board]\n' >/etc/rc/agent.yaml
		cp `+bin.RC+` `+bin.RCD+` /tmp/homes/ann/rc/bin; chown -R nobody /tmp/homes; chmod 700 /tmp/homes/ann
		rm -rf /etc/skel # root could not remove its copy without those capabilities`)
	paste := func(line string) string {
		return c.onHost(c.Agent, `unshare -m sh -s 2>&1 <<'END' || true
mount -t tmpfs none /run; mount -t tmpfs none /var; mount -t tmpfs none /usr/local/bin; mkdir -p /run/systemd/system
sudo() { setpriv --bounding-set -dac_override,-dac_read_search "$@"; }
cd /tmp/homes/ann/rc
`+line+"\nEND")
	}
	commands := func(out string) (lines []string) {
		for line := range strings.Lines(out) {
			if strings.HasPrefix(line, "  ") {
				lines = append(lines, strings.TrimSpace(line))
			}
		}
		return lines
	}
	out := paste("sudo ./bin/rcd init --dry-run")
	choices := commands(out)
	if len(choices) != 2 || !strings.Contains(out, "in /tmp/homes (permission denied)") {
		t.Fatalf("want two choices in:\n%s", out)
	}
	works := func(line string) {
		t.Helper()
		if out := paste(line); !strings.Contains(out, "would install /usr/local/bin/rc\n") || !strings.Contains(out, "would add this machine") {
			t.Errorf("%s printed:\n%s", line, out)
		}
	}
	works(choices[0])
	works(choices[1])

	c.onHost(c.Agent, "chmod 711 /tmp/homes/ann/rc/bin/*")
	out = paste("sudo ./bin/rcd init --dry-run")
	if local := commands(out); len(local) != 1 {
		t.Errorf("want one command in:\n%s", out)
	} else {
		works(local[0])
	}
}
