package agent

import (
	"path/filepath"
	"strings"
	"testing"

	"rcd/internal/jobenv/hostenv"
	"rcd/internal/testing/await"
	"rcd/jepsen/image"
	"rcd/model"
	"rcd/wire"
)

func TestAContainerHasTheTemporaryDirectoryOfItsLease(t *testing.T) {
	asRoot(t)
	name, _ := image.Make(t)
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	config.RunAs = "nobody"
	startAgent(t, config)
	hold := firstJob()
	c.want(hold, func(s *wire.StartJob) { s.Kind = model.KindHold })
	await.True(t, "the hold", func() bool { return c.isRunning(hold) })
	temp := c.printed(t, hold+1, inside(hold), `echo from the host >"$TMPDIR/in"; echo "$TMPDIR"`)
	cache := filepath.Dir(c.printed(t, hold+2, inside(hold), `echo "$TORCHINDUCTOR_CACHE_DIR"`))
	written := filepath.Join(cache, model.JobID(hold))

	// A read-only /tmp contains both directories.
	for i, mounts := range [][]string{nil, {"/tmp:ro"}} {
		job := hold + 3 + uint64(i)
		c.want(job, in(name, func(s *wire.StartJob) { s.Lease, s.Hold, s.Mounts = hold, hold, mounts }), "try",
			"env", "TMPDIR", "file", temp+"/in", "write", temp+"/out", "write", written, "env", "TORCHINDUCTOR_CACHE_DIR")
		c.ended(t, job)
		output, _ := c.output(t, model.JobID(job), 0, true)
		ownCache, ok := strings.CutPrefix(output, temp+"\nfrom the host\n")
		if !ok || hostenv.CacheDirOf(strings.TrimSpace(ownCache)) != cache {
			t.Errorf("with %q, the container prints %q; want %s, its file, and a cache in %s", mounts, output, temp, cache)
		}
		if got := c.printed(t, job+2, inside(hold), `rm "$TMPDIR/out" `+written); got != "" {
			t.Errorf("with %q, the host lacks the container's files: %s", mounts, got)
		}
	}
	c.kill(hold)
	awaitRemoval(t, temp)
}
