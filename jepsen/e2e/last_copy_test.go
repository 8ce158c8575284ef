package e2e

import (
	"errors"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"rcd/wire"
)

func TestLastCopiesMoveToANewControllerAndGoOnlyForAnUnfinishedJob(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.UntilRC("settings", "max_bundle_share_bytes", "5000000") // for two models
	train := func(device, then string) string {
		c.MustRC("run", "-n", "-d", device, "--results", "model", "--", "sh", "-c", "head -c 1000000 /dev/urandom > model; "+then)
		return c.lastJob().ID
	}
	far := c.AddHost("far", 1)
	first, second := train("far:gpu0", ""), train("far:gpu0", "")
	c.waitWork(second, "stored", allStored)
	far.End(syscall.SIGTERM)
	c.UntilRC("retire", "--host", "far", "--yes")
	c.waitWork(train("box:gpu0", ""), "only on the host", func(w *wire.Work) bool { return w.Unsaved != "" })

	old := c.Nodes[0]
	c.Add()
	c.Eventually("the repair", func() error {
		if text := c.UntilRC("raft", "remove", old.ID, "--dry-run", "-o", "json"); strings.Contains(text, "results of") {
			return errors.New(text)
		}
		return nil
	})
	c.Remove(old)
	c.UntilRC("cp", first+":model", filepath.Join(t.TempDir(), "model"))

	train("box:gpu0", bin.RC+" save")
	c.waitPrinted("deleted the last copy of its results", "describe", first)
	c.statusHas(first+" is affected", true)
	c.wantRefusal("needed their room", "files", first)
	c.wantRefusal("needed their room", "cp", first+":model", t.TempDir())
	c.MustRC("cp", second+":model", t.TempDir())
}
