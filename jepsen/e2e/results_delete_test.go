package e2e

import (
	"strings"
	"testing"
)

func TestADeletionReachesEveryJobOfAnArrayAndEveryRank(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	far := c.AddHost("far", 1)
	run := func(flags ...string) string {
		args := append([]string{"run", "-n", "--detach", "--as", "bob", "--sync", dirWith(t, "input", ""), "--gpus", "1"}, flags...)
		id := c.submit(append(args, "--", "sh", "-c", "echo weights > model")...)
		c.MustRC("wait", id)
		return id
	}
	ranks := run("--hosts", "2")
	c.waitFiles(c.Agent, "j-*/model", 1)
	c.waitFiles(far, "j-*/model", 1)
	c.says(t, 0, []string{"on host box", "on host far"}, "files", ranks, "--delete", "--as", "bob")
	c.waitFiles(c.Agent, "j-*/model", 0)
	c.waitFiles(far, "j-*/model", 0)

	other := run("--select", "host=far")
	array := run("--select", "host=far", "--each", "seed=1-3", "--env", "SEED={seed}")
	c.waitFiles(far, "j-*/model", 4)
	c.says(t, 0, nil, "files", array, "--delete", "--as", "root")
	c.waitFiles(far, "j-*/model", 1)
	c.wantResult(other+":model", "weights\n", "--as", "bob")
	c.wantRefusal("an administrator ran rc files --delete", "cp", strings.Replace(array, "a-", "j-", 1)+":model", t.TempDir(), "--as", "bob")
	if audit := c.MustRC("audit", "--who", "root"); strings.Count(audit, "delete the files of j-") != 3 {
		t.Errorf("want a line for each job of the array:\n%s", audit)
	}

	ranks = run("--hosts", "2")
	c.PowerOff(far)
	c.says(t, 125, []string{"on host box", "it is unreachable"}, "files", ranks, "--delete", "--as", "bob")
	c.waitFiles(c.Agent, "j-*/model", 0)
}

func TestAPurgeOfAnArrayReportsTheMembersOfAnAbsentHost(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	array := c.submit("run", "-n", "--detach", "--sync", dirWith(t, "input", ""), "--results", "model", "--each", "seed=1-3", "--", "sh", "-c", "echo {seed} > model")
	c.MustRC("wait", array)
	c.waitFiles(c.Agent, "j-*/model", 3)
	c.says(t, 0, []string{"job j-1 on host box", "job j-3 on host box", "deleted the code and the results of " + array}, "files", array, "--purge")
	c.waitFiles(c.Agent, "j-*/model", 0)
	c.PowerOff(c.Agent)
	c.says(t, 125, []string{"job j-1, because it is unreachable", "job j-3, because it is unreachable"}, "files", array, "--purge")
}
