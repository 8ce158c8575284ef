package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/client"
	"rcd/wire"
)

// loseCluster replaces the only controller with an empty one that has a key. It returns a function that
// restores a backup there.
func (c *Cluster) loseCluster(key string) (restore func(backup string)) {
	c.t.Helper()
	n := c.Nodes[0]
	n.End(syscall.SIGKILL)
	if err := os.RemoveAll(n.DataDir); err != nil {
		c.t.Fatal(err)
	}
	empty := *c
	empty.Key = key
	n.env = empty.controllerEnv()
	n.Start(c.t)
	empty.UntilRC("token", "list")
	return func(backup string) { empty.MustRC("raft", "snapshot", "restore", backup, "--yes") }
}

func TestSrunWaitsForARestore(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"same key", "new key"} {
		t.Run(name, func(t *testing.T) {
			c := Start(t, bin, Options{Controllers: 1, Devices: 1, Slots: 1})
			j := submitBatch(t, c, stepScript+`set -e; printf %s "$RC_JOB_TOKEN" >token
srun bash -c 'echo first; : >up; await go; echo second'
srun echo third`, "-e", "err")
			j.await("up")
			backup, key := filepath.Join(c.Dir, "rc.backup"), c.Key
			c.MustRC("raft", "snapshot", "save", backup)
			if name == "new key" {
				key += "new"
			}
			restore := c.loseCluster(key)

			// This request lasts longer than the pauses between the attempts of srun.
			const patience = 2 * time.Second
			pin, err := client.ParsePin(c.Pin())
			if err != nil {
				t.Fatal(err)
			}
			asJob, err := client.New(client.Options{Controllers: []string{c.Nodes[0].Addr}, Token: j.file("token"), Pin: pin, RetryTimeout: patience})
			if err != nil {
				t.Fatal(err)
			}
			defer asJob.Close()
			_, err = asJob.Whoami(t.Context())
			if outage, ok := errors.AsType[*client.OutageError](err); !ok || outage.Waited < patience {
				t.Errorf("%v, want retries until the timeout", err)
			}

			restore(backup)
			writeText(t, filepath.Join(j.dir, "go"), "")
			j.ends("succeeded")
			j.want("the output", j.file(""), "first\nsecond\nthird\n")
		})
	}
}

func TestAHostThatJoinedAfterTheBackupIsNamedAndJoinsAgain(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	backup, stop := filepath.Join(c.Dir, "rc.backup"), filepath.Join(c.SharedDir(), "stop")
	c.MustRC("raft", "snapshot", "save", backup)
	j := &joining{t: t, dir: t.TempDir()}
	const invite = "token create --role agent --name late"
	join := func() {
		j.types("box", "rcd join "+c.MustRC(strings.Fields(invite)...), "--data", filepath.Join(j.dir, "box", "rcd"))
	}
	join()
	agent := &Proc{ID: "late", argv: []string{bin.RCD, "agent", "--config", j.agentConfig()}, env: j.host("box"), logPath: filepath.Join(j.dir, "late.log")}
	agent.Start(t)
	defer agent.End(syscall.SIGTERM)
	c.WaitReady(2)
	id := strings.TrimSpace(c.MustRC("run", "--detach", "--max-runtime", "5m", "-d", "late:gpu0", "--", "sh", "-c", fmt.Sprintf(untilFile, stop)))
	c.waitJob(id, "running")

	c.loseCluster(c.Key)(backup)
	status := func() string {
		out, _, _ := c.exitOf("", "status", "-o", "json")
		return out
	}
	polling.True(t, "the remedy in rc status", func() bool { return strings.Contains(status(), "rc "+invite) })
	join()
	agent.End(syscall.SIGTERM)
	agent.Start(t)
	c.waitJob(id, "running")
	if out := status(); strings.Contains(out, wire.AlarmHostRefused) {
		t.Errorf("the alarm remains: %s", out)
	}
	writeText(t, stop, "")
	c.waitJob(id, "succeeded")
}
