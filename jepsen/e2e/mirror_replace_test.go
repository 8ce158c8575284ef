package e2e

import (
	"syscall"
	"testing"
)

func TestAReplacedProjectPathIsHandledAfterAnAgentRestart(t *testing.T) {
	t.Parallel()
	needSSH(t)
	c := startPerUser(t, "true")
	c.awaitAccounts("per-user")
	u, host := c.inProject("ann"), c.Hosts[0]
	create := "install -d -o rc-ann " + u.home
	u.must("rc run true") // creates the account
	c.onHost(host, create)
	eventually := func(script string) {
		t.Helper()
		c.Eventually(script, func() error {
			_, err := u.try(script)
			return err
		})
	}

	hold := u.says(1, "rc run --keep 5m false", `rc ssh (\S+)`)
	u.wants("rc ssh "+hold+" -- 'cd $RC_MIRROR; pwd -P; ls step'; rc release "+hold+" >&2", u.home+"\nstep")

	id := u.must(`rc run --detach sh -c 'trap "echo kept >saved; exit" TERM; echo ready
		while :; do [ -e /tmp/replaced ] && ls $RC_MIRROR; sleep 0.1; done'`)
	eventually("rc logs " + id + " | grep -x ready")
	host.End(syscall.SIGKILL)
	host.Start(t)
	c.WaitHosts()
	c.onHost(host, "rmdir "+u.home+"; "+create+"; touch /tmp/replaced")
	eventually("rc logs " + id + " | grep -x step")

	c.onHost(host, "rmdir "+u.home+"; touch "+u.home)
	u.says(0, "rc wait "+id+"; rc logs "+id, "(?s)project path was replaced.*could not be remounted")
	u.says(0, "rc fetch "+id+" && cat saved", "kept")
}
