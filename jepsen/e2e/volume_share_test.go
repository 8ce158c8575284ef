package e2e

import (
	"os"
	"strings"
	"syscall"
	"testing"
)

// shareAt mounts one empty directory on dir of every host, like a shared file system.
func (c *Cluster) shareAt(dir string) {
	c.t.Helper()
	share := c.SharedDir()
	if err := os.Chmod(share, 0o777); err != nil {
		c.t.Fatal(err)
	}
	for _, host := range c.Hosts {
		c.onHost(host, "mount --bind "+share+" "+dir)
	}
}

func TestVolumeAddExplainsWhoCanUseASharedDirectory(t *testing.T) {
	t.Parallel()
	c := startPerUser(t, "mkdir -m 777 /tmp/own /tmp/nfs", "far")
	c.awaitAccounts("per-user")
	c.shareAt("/tmp/nfs")
	u := c.inProject("ann")
	succeedsWithout := func(script, text string) {
		t.Helper()
		if out := u.says(0, script, `(?s).*`); strings.Contains(out, text) {
			t.Errorf("%s: got %q in: %s", script, text, out)
		}
	}
	const ofAccount = `warning: .* run as rc-ann.*cannot read or delete.*run_as: submitter`
	u.says(125, "rc volume add out --on box --dir /tmp/absent --outputs", ofAccount)
	succeedsWithout("rm -r data; rc volume add data --dir /tmp/nfs --ro", "warning")
	u.says(0, "rc volume add own --dir /tmp/own --ro", "box and far appear to have separate directories")

	far := c.Hosts[1]
	far.End(syscall.SIGTERM)
	addFar := u.says(0, "rc volume add out --dir /tmp/nfs --outputs", `(?s)`+ofAccount+`.*recorded.*left out far.*as ready`+addStep)
	u.must("rc run sh step")
	far.Start(t)
	c.WaitHosts()
	u.says(0, "rc volume add out --dir /tmp/nfs --outputs", "will not run on far")
	succeedsWithout(addFar, "separate")
	u.wants("rc run -d far:gpu0 sh step; cat out/step", "2\n2")

	t.Log("the ranks of a job can write only to a shared directory")
	const ranks = "rc run --hosts 2 "
	succeedsWithout(ranks+"true", "separate")
	succeedsWithout(ranks+"--volume ckpt=/tmp/nfs true", "separate")
	u.says(2, ranks+"--volume ckpt=box,far:/tmp/own true", "box and far have separate copies")
	u.says(2, "rc again last --volume ckpt=/tmp/own", "separate copies")
	const separate = ranks + "--volume ckpt=/tmp/own:outputs "
	u.must(separate + u.says(2, separate+"true", `results: add (--volume \S+)`) + " true")
	u.must(separate + "--ignore-changes true")

	c.onHost(c.Agent, "mkdir /tmp/late")
	addFar = u.says(0, "rc volume add late --dir /tmp/late --ro", "left out far, where .* does not exist.*run"+addStep)
	c.onHost(far, "mkdir /tmp/late")
	u.says(0, addFar, "separate directories")
}
