package setupenv

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// pythonThatInstallsUV is a Python whose pip installs a uv that prints the ID of the installing job.
const pythonThatInstallsUV = `#!/bin/sh
case $2$3 in
-c*) echo '{"version": "3.12", "venv": true, "ensurepip": true}' ;;
-mvenv) mkdir -p "$4/bin"; cp "$0" "$4/bin/python" ;;
-mpip) cd "${0%/*}"; printf '#!/bin/sh\necho %s\n' "$RC_JOB_ID" >uv; chmod +x uv; cp uv uvx ;;
esac`

func TestProjectsShareUVWithinAnImageAndIndex(t *testing.T) {
	h := newHost(t)
	must(t, os.WriteFile(filepath.Join(h.dir, "python"), []byte(pythonThatInstallsUV), 0o600))
	// Another process writes the program, so that no child of this one has it open for writing.
	must(t, exec.Command("install", filepath.Join(h.dir, "python"), filepath.Join(h.dir, "bin", "python3")).Run())
	run := func(p Plan, index, want string) {
		t.Helper()
		p.Text, p.Project = "true", randomName("project")
		h.want(h.command(p, nil, ": uv run; uv", "PIP_INDEX_URL=http://"+index), want+"\n", "built")
	}
	run(Plan{}, "ann:old@a", "j-1")
	run(Plan{}, "ann:new@a", "j-1")
	run(Plan{Secrets: []string{"PIP_INDEX_URL"}}, "b", "j-3")
	run(Plan{Image: "image"}, "a", "j-4")
	run(Plan{Rebuild: true}, "a", "j-5")
	run(Plan{}, "a", "j-5")
	cached, err := filepath.Glob(filepath.Join(h.store, cacheDir, "uv-*"))
	must(t, err)
	for _, dir := range cached {
		must(t, os.Chtimes(dir, time.Time{}, time.Now().Add(-uvLifetime)))
	}
	run(Plan{}, "a", "j-7")
}

func TestTheCacheAgesLikeTheMostRecentlyUsedEnvironment(t *testing.T) {
	const day = 24 * time.Hour
	h := newHost(t)
	h.want(h.command(Plan{Text: "true"}, nil, ":"), "", "built")
	store, err := Open(h.store)
	must(t, err)
	defer store.Close()
	for _, c := range []struct {
		running   bool
		age, want time.Duration
	}{{false, 20 * day, 20 * day}, {false, 2 * day, 2 * day}, {true, 20 * day, 0}} {
		must(t, store.root.Chtimes(cacheDir, time.Time{}, time.Now().Add(-30*day)))
		must(t, store.root.Chtimes(store.UseOf("j-1").Environment, time.Time{}, time.Now().Add(-c.age)))
		unused := store.Unused(func(string) bool { return c.running })
		at := slices.IndexFunc(unused, Environment.IsCache)
		if at < 0 || time.Since(unused[at].Used).Round(day) != c.want {
			t.Errorf("%+v: %+v are unused, want the cache with an age of %v", c, unused, c.want)
		}
	}
}
