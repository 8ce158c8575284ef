package e2e

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"rcd/wire"
)

func TestLastCopiesMoveToANewControllerAndStayUntilTheyAreFetched(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	c.UntilRC("settings", "max_bundle_share_bytes", "5000000") // for two models
	train := func(device string) string {
		c.MustRC("run", "-n", "-d", device, "--results", "model", "--", "sh", "-c", "head -c 1000000 /dev/urandom > model")
		return c.lastJob().ID
	}
	far := c.AddHost("far", 1)
	first, second := train("far:gpu0"), train("far:gpu0")
	c.waitWork(second, "stored", allStored)
	far.End(syscall.SIGTERM)
	c.UntilRC("retire", "--host", "far", "--yes")
	c.waitWork(train("box:gpu0"), "only on the host", func(w *wire.Work) bool { return w.Unsaved != "" })

	old := c.Nodes[0]
	c.Add()
	c.Eventually("the repair", func() error {
		if text := c.UntilRC("raft", "remove", old.ID, "--dry-run", "-o", "json"); strings.Contains(text, "results of") {
			return errors.New(text)
		}
		return nil
	})
	c.Remove(old)
	c.waitWork(first, "no expiry", func(w *wire.Work) bool { return w.Stored.Until == nil })

	save := func() string {
		return c.MustRC("run", "-n", "-d", "box:gpu0", "--results", "model", "--", "sh", "-c",
			"head -c 1000000 /dev/urandom > model; "+bin.RC+" save 2>&1 && echo accepted; true")
	}
	if text := save(); !strings.Contains(text, first+" (") || !strings.Contains(text, second+" (") {
		t.Fatalf("the refused save does not name both last copies: %s", text)
	}
	c.UntilRC("cp", second+":model", t.TempDir())
	if text := save(); !strings.Contains(text, "accepted") {
		t.Fatalf("the fetched copy did not make room: %s", text)
	}
	c.MustRC("cp", first+":model", t.TempDir())
}
