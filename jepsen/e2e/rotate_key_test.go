package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

func TestARotatedKeyAddsAController(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 2, Devices: 1})
	polling.True(t, "a rotation with the remedy for the stale key", func() bool { // refused while a member is silent
		_, stderr, code := c.exitOf("", "ca", "rotate")
		return code == 0 && strings.Contains(stderr, "--key-file")
	})
	added := c.Add()
	polling.True(t, "the remedy in the log of the new controller", func() bool {
		log, _ := os.ReadFile(added.logPath)
		return strings.Contains(string(log), "--key-file")
	})
	added.End(syscall.SIGTERM)

	file := filepath.Join(c.Dir, "new.key")
	refused := func(key string) {
		t.Helper()
		writeText(t, file, key)
		if out, _, code := c.exitOf("", "ca", "rotate", "--key-file", file); code == 0 {
			t.Fatalf("%q was accepted: %s", key, out)
		}
	}
	next := c.Key + "next"
	for _, key := range []string{c.Key, "", "short", "cluster_key: " + next, "RCD_CLUSTER_KEY=" + next} {
		refused(key)
	}
	writeText(t, file, next+"\r\n")
	for range 2 {
		if out := c.UntilRC("ca", "rotate", "--key-file", file); !strings.Contains(out, pinOf(next)) {
			t.Fatalf("%s, want the pin of the key", out)
		}
	}
	c.Key = next
	added.env = c.controllerEnv()
	added.Start(t)
	c.waitVotes(3)
	c.MustRC("run", "-d", "box:gpu0", "--", "true")
	added.End(syscall.SIGTERM)
	refused(next + "2")
}
