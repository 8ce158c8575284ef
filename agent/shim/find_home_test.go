package shim

import (
	"os"
	"strings"
	"testing"

	"rcd/agent/proc"
	"rcd/model"
)

func TestAJobIsToldThatItCannotEnterItsHome(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can run a job as another user")
	}
	denied := t.TempDir()
	if err := os.Chmod(denied, 0o700); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		home, own string
		warns     bool
	}{{home: denied, warns: true}, {home: denied, own: "/tmp"}, {home: "/nonexistent"}, {home: "/tmp"}} {
		cfg := job(t, "true")
		cfg.Spec.User, cfg.Spec.Home, cfg.Spec.Cwd = &proc.User{UID: 65534, GID: 65534}, c.home, ""
		cfg.Spec.Env = map[string]string{}
		if c.own != "" {
			cfg.Spec.Env["HOME"] = c.own
		}
		h := start(t, cfg)
		wantEnd(t, await(t, h), model.EndExited, 0, "")
		if _, _, stderr := output(t, h); strings.Contains(stderr, "so HOME is /") != c.warns {
			t.Errorf("%+v: printed %q", c, stderr)
		}
	}
}
