package shim

import (
	"maps"
	"testing"

	"rcd/agent/container"
	"rcd/internal/jobenv/hostenv"
)

func TestTheCacheOfAnImageWinsOnlyOverThatOfTheAgent(t *testing.T) {
	defaults := hostenv.Defaults{"IN_IMAGE": "/tmp/rc-cache-5/a", "OTHER": "/tmp/rc-cache-5/b", "TMPDIR": "/tmp/rc-0123456789ab/tmp", "RAY_TMPDIR": "/tmp"}
	env := map[string]string{"OWN": "/tmp/rc-cache-5/c"}
	maps.Copy(env, defaults)
	defaults.Record(env)
	preferCachesOfImage(env, container.Image{Env: []string{"IN_IMAGE=/opt", "OWN=/opt", "TMPDIR=/opt", "RAY_TMPDIR=/opt"}})
	for name, kept := range map[string]bool{"IN_IMAGE": false, "OTHER": true, "OWN": true, "TMPDIR": true, "RAY_TMPDIR": false} {
		if _, got := env[name]; got != kept {
			t.Errorf("%s is kept: %v, want %v", name, got, kept)
		}
	}
}
