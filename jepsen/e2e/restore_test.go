package e2e

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"rcd/client"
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
