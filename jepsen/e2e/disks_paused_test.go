package e2e

import (
	"errors"
	"strings"
	"testing"
)

const annIsPaused = "ann's unfetched results fill the disk of box"

// awaitPause waits until a job is queued because of ann's unfetched results.
func (c *Cluster) awaitPause(job string) {
	c.t.Helper()
	c.Eventually("the pause of "+job, func() error {
		out, _, _ := c.exitOf("", "why", job)
		if !strings.Contains(strings.Join(strings.Fields(out), " "), annIsPaused) {
			return errors.New(out)
		}
		return nil
	})
}

func TestASweepThatOutgrowsItsHostWaitsUntilResultsAreFetched(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, Disks: map[string]int64{"box": 64}})
	ann, bob := c.inProject("ann"), c.inProject("bob")
	// The first three models each take a fifth of the disk. The fourth leaves 16% free, which is
	// nearly full. The last two fit only after fetched results have been removed.
	array := ann.must(`rc run --detach --each seed=1-6 -- sh -c '
		stat -f -c "%a %b %S" . | (read free size block
		case {seed} in 4) blocks=$((free - size * 16 / 100));; 5|6) blocks=$((size * 17 / 100));; *) blocks=$((size / 5));; esac
		head -c $((blocks * block)) /dev/zero >model-{seed}.pt)'`)
	c.state("j-4", "succeeded")
	c.awaitPause("j-5")
	c.wantWords([]string{"why", "j-6"}, annIsPaused, "rc files --unfetched")
	c.wantWords([]string{"status"}, annIsPaused, "rc files --unfetched")
	ann.says(75, "rc run --no-wait true", `unfetched\s+results\s+fill`)
	bob.wants("rc run sh -c 'echo small >note' >&2; cat note", "small")
	c.state("j-5", "queued")

	ann.must("for id in j-1 j-2 j-3 j-4; do rc fetch $id; done")
	ann.wants("find . -name 'model-?.pt' -size +5M | wc -l", "4")
	c.wantWords([]string{"wait", array}, "6 succeeded")
}

func TestASweepWaitsAfterOneOfItsJobsHasFilledTheDiskCompletely(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, Disks: map[string]int64{"box": 64}})
	ann := c.inProject("ann")
	array := ann.must("rc run --detach --each seed=1-4 -- sh -c 'test {seed} != 1 || cat /dev/zero >big || true'")
	c.state("j-1", "succeeded")
	c.awaitPause("j-2")
	c.Eventually("the deletion", func() error {
		_, err := ann.try("rc files j-1 --delete")
		return err
	})
	c.wantWords([]string{"wait", array}, "4 succeeded")
}
