package e2e

import (
	"path/filepath"
	"strings"
	"testing"

	"rcd/jepsen/image"
)

func TestAnArrayKeepsItsImageWhenTheTagIsPushedAgain(t *testing.T) {
	app, _ := image.NewApp(t, filepath.Join(t.TempDir(), "app"))
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, OneFileSystem: true})
	c.AddHost("far", 2)
	c.waitEngines("box", "far")
	run := func(args ...string) []string {
		return append([]string{"run", "--image", app.Name, "--entrypoint", "try"}, args...)
	}
	wantDigest := func(id, digest string) {
		t.Helper()
		if got := c.MustRC("describe", id); !strings.Contains(got, digest) {
			t.Errorf("%s does not run %s:\n%s", id, digest, got)
		}
	}
	first := app.Push(t, "1")
	c.MustRC(run("--detach", "--each", "n=1,2,3", "--env", "N={n}", "--", "signals", "1")...)
	c.waitPrinted(first, "describe", "j-1")
	c.waitPrinted(first, "describe", "j-2")

	second := app.Push(t, "2")
	c.MustRC("kill", "j-2")
	c.waitPrinted("sha256:", "describe", "j-3")
	wantDigest("j-3", first)
	c.MustRC("kill", "a-1")
	c.MustRC(run("--hosts", "2", "--", "env", "VERSION")...)
	wantDigest("j-5", second)

	app.Deny()
	c.says(t, 126, []string{"denies access", "add --pull missing"}, run("--", "env", "VERSION")...)
	c.wantOutput("2\n", run("--pull", "missing", "--", "env", "VERSION")...)
}
