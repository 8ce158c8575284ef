package e2e

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
)

// systemSSHD prepares a host for directLogin. PAM's session modules would need a real login.
const systemSSHD = `ssh-keygen -q -t ed25519 -N '' -f /tmp/key; chmod 644 /tmp/key.pub; sed -i '/^session/d; /common-session/d' /etc/pam.d/sshd`

// addKey is a job that authorizes the key of directLogin.
const addKey = `rc run -n -- sh -c 'mkdir -p .ssh; cp /tmp/key.pub .ssh/authorized_keys'`

// directLogin logs in through an sshd that runs as root with PAM, like that of a distribution, but
// on a pipe. It returns the account's name, or the reason for the refusal.
func (c *Cluster) directLogin(account string) string {
	c.t.Helper()
	return c.onHost(c.Agent, `unshare --mount sh -ec 'mount -t tmpfs none /run; mkdir /run/sshd
		ssh -F /dev/null -i /tmp/key -o BatchMode=yes -o LogLevel=INFO -o StrictHostKeyChecking=no -o UserKnownHostsFile=/dev/null \
			-o ProxyCommand="/usr/sbin/sshd -i -f /dev/null -h /tmp/key -o UsePAM=yes -o StrictModes=no" `+account+`@box id -un 2>/tmp/refusal || cat /tmp/refusal'`)
}

func (c *Cluster) wantExpired(account string) {
	c.t.Helper()
	if got := c.directLogin(account); !strings.Contains(got, "account has expired") {
		c.t.Errorf("a direct login as %s printed %q, want a refusal of the expired account", account, got)
	}
}

// awaitExpiry restarts the agent, and waits until it has expired an account.
func (c *Cluster) awaitExpiry(account string) {
	c.t.Helper()
	c.Agent.End(syscall.SIGTERM)
	c.Agent.Start(c.t)
	c.Eventually("the expiry of "+account, func() error {
		if entry := c.onHost(c.Agent, "grep ^"+account+": /etc/passwd"); !strings.Contains(entry, ",expired once:") {
			return fmt.Errorf("its entry is %q", entry)
		}
		return nil
	})
}

// neverExpired is a script that makes an account look like one that 0.10.0 created.
func neverExpired(account string) string {
	return "chage -E -1 " + account + "; sed -i '/^" + account + ":/s/,expired once//' /etc/passwd"
}

func TestACreatedAccountCannotLogInUntilAnOperatorAllowsIt(t *testing.T) {
	t.Parallel()
	needSSH(t)
	c := startPerUser(t, systemSSHD)
	c.awaitAccounts("per-user")
	ann, bob := c.colleague("ann"), c.colleague("bob")
	ann.must(addKey)
	c.wantExpired("rc-ann")
	ann.wants("rc cp box:gpu0:.ssh/authorized_keys . && cut -d' ' -f1 authorized_keys", "ssh-ed25519")
	if got := c.onHost(c.Agent, "runuser -u rc-ann -- id -un"); got != "rc-ann" {
		t.Errorf("runuser printed %q, want rc-ann", got)
	}

	// The agent reaches Bob's account after Ann's, so its expiry shows that hers was skipped.
	bob.must(addKey)
	c.onHost(c.Agent, "chage -E -1 rc-ann; "+neverExpired("rc-bob"))
	c.awaitExpiry("rc-bob")
	ann.must(addKey)
	if got := c.directLogin("rc-ann"); got != "rc-ann" {
		t.Errorf("after chage -E -1, a restart and a job, a direct login printed %q, want rc-ann", got)
	}
}

func TestAnAgentExpiresTheExistingAccountOfARevokedUserAndNoOther(t *testing.T) {
	t.Parallel()
	needSSH(t)
	c := startPerUser(t, systemSSHD+"; useradd --no-log-init --comment 'jobs of rc users' rc-job")
	c.awaitAccounts("per-user")
	c.colleague("ann").must(addKey)
	c.MustRC("token", "revoke", "ann")
	// An agent that is not installed, like that of any other test, leaves the machine's accounts alone.
	// An agent that stops first finishes the expiry that it has begun.
	c.onHost(c.Agent, neverExpired("rc-ann"))
	c.reconfigure(c.Agent, "run_as: per-user", "run_as: submitter")
	c.awaitAccounts("submitter")
	c.Agent.End(syscall.SIGTERM)
	if got := c.directLogin("rc-ann"); got != "rc-ann" {
		t.Fatalf("before the expiry, a direct login printed %q, want rc-ann", got)
	}
	const otherAccounts = "grep -hv ^rc-ann: /etc/passwd /etc/shadow | cksum"
	before := c.onHost(c.Agent, otherAccounts)
	// The installed agent expires the account, which has outlived run_as: per-user.
	c.onHost(c.Agent, "install -D -m 600 "+c.Agent.config+" /etc/rc/agent.yaml")
	c.Agent.argv = []string{bin.RCD, "agent"}
	c.awaitExpiry("rc-ann")
	c.wantExpired("rc-ann")
	if c.onHost(c.Agent, otherAccounts) != before {
		t.Error("the agent changed an account that it did not create")
	}
}

func TestNoJobRunsInAnAccountThatCannotBeExpired(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "true")
	c.awaitAccounts("per-user")
	ann := c.colleague("ann")
	ann.must("rc run -n -- true")
	c.onHost(c.Agent, neverExpired("rc-ann")+"; mount --bind /etc/shadow /etc/shadow") // usermod cannot replace a mount point
	ann.fails("rc run -n -d box:gpu0 -- true", `expire the account "rc-ann"`)
	c.onHost(c.Agent, "umount /etc/shadow; pwunconv")
	ann.fails("rc run -n -d box:gpu0 -- true", "run: pwconv")
	doctorSays := func(script, want string) {
		t.Helper()
		script += "; " + bin.RCD + " agent doctor --config " + c.Agent.config
		if out := c.onHost(c.Agent, "unshare --mount sh -ec '"+script+"' 2>&1 || true"); !strings.Contains(out, want) {
			t.Errorf("%s printed no %q in\n%s", script, want, out)
		}
	}
	doctorSays("true", "no /etc/shadow")
	c.onHost(c.Agent, "pwconv")
	doctorSays("mount --bind /dev/null $(command -v usermod)", "no usermod")
	ann.must("rc run -n -d box:gpu0 -- true")
	if day := c.onHost(c.Agent, "grep ^rc-ann: /etc/shadow | cut -d: -f8"); day != "1" {
		t.Errorf("the account expires on day %q, want 1", day)
	}
}
