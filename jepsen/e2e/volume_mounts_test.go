package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
)

// awaitProblem waits until rc status reports a problem and contains text. If text is empty, it
// waits until there are no problems.
func (c *Cluster) awaitProblem(status func() string, text string) {
	c.t.Helper()
	c.Eventually("the status "+text, func() error {
		out := status()
		if healthy := !strings.Contains(out, `"code"`); healthy != (text == "") || !strings.Contains(out, text) {
			return fmt.Errorf("it is %s", out)
		}
		return nil
	})
}

func TestASweepAvoidsTheHostThatLacksItsVolume(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "mount -t tmpfs -o mode=755 disk /mnt; mkdir /mnt/nfs", "far")
	c.awaitAccounts("per-user")
	u, box, far := c.inProject("ann"), c.Hosts[0], c.Hosts[1]
	status := func() string { return u.must("rc status -o json || true") }
	const mount = "mount -t tmpfs -o mode=777 share /mnt/nfs; mkdir /mnt/nfs/private; echo row >/mnt/nfs/private/x"
	c.onHost(box, mount)

	u.says(126, "rc run --volume data=/mnt/nfs/typo true", `box, far: volume "data" does not exist .*rc volume add data`)
	u.must("rc run --env N={n} --each n=1-12 --volume data=/mnt/nfs/private:ro cat data/x")
	c.awaitProblem(status, "host far cannot use")
	if public := c.colleague("bob").must("rc status || true; rc hosts; rc describe far:gpu0 -o json; rc describe j-2 -o json"); strings.Contains(public, "private") {
		t.Errorf("another user sees the directory: %s", public)
	}
	if out := status(); strings.Contains(out, "host box") {
		t.Errorf("a mistyped directory is a problem: %s", out)
	}
	u.says(0, "rc run -d far:gpu0 --volume data=/mnt/nfs:ro true", "empty directory on the local disk of far")

	c.onHost(far, mount)
	c.awaitProblem(status, "")
	u.must("rc run -d far:gpu0 --volume data=/mnt/nfs/private:ro cat data/x")
	c.onHost(far, "umount /mnt/nfs; chmod 777 /mnt/nfs")
	u.says(126, "rc run -d far:gpu0 --volume out=/mnt/nfs touch out/checkpoint", "is not mounted")
	c.awaitProblem(status, "/mnt/nfs is not mounted on host far")
	u.says(0, "echo row >row; ! rc cp row far:/mnt/nfs/checkpoint", "/mnt/nfs is not mounted")
	c.onHost(far, "test ! -e /mnt/nfs/checkpoint")
}

func TestOnlyTheJobsThatNeedADeadFileServerWait(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat("/dev/fuse"); err != nil {
		t.Skip("no FUSE on this machine")
	}
	c := startPerUser(t, "mount -t tmpfs -o mode=755 disk /mnt; mkdir -p /mnt/nfs/set; echo row >/mnt/nfs/set/x")
	c.awaitAccounts("per-user")
	u, box := c.inProject("ann"), c.Hosts[0]
	status := func() string { return u.must("rc status -o json || true") }
	// The file system hangs while a process keeps its device open.
	server := c.onHost(box, `exec 3<>/dev/fuse; mount -i -t fuse -o fd=3,rootmode=40000,user_id=0,group_id=0,allow_other dead /mnt/nfs
		sleep 600 >/dev/null 2>&1 & echo $!`)
	isDown := true
	repair := func() {
		if isDown {
			isDown = false
			c.onHost(box, "umount -cil /mnt/nfs; kill "+server)
		}
	}
	defer repair()

	const run = "rc run --detach --volume data=/mnt/nfs/set "
	killed, sweep := u.must(run+"true"), u.must(run+"--env N={n} --each n=1-5 cat data/x")
	u.wants("rc run echo other", "other")
	c.awaitProblem(status, "/mnt/nfs is not responding on host box")
	u.says(0, "rc why "+killed, `(?s)waits for a file server.*does\s+not\s+respond`)
	u.says(0, "rc kill "+killed+"; rc describe "+killed, "killed|cancel")
	repair()
	u.must("rc wait " + sweep)
	c.awaitProblem(status, "")
}
