package workdir

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rcd/agent/setupenv"
)

// environment adds one of 3 units to the store of a job, which has last used it some time ago.
func (h *host) environment(job uint64, name string, age time.Duration) string {
	h.t.Helper()
	store, err := h.OpenStore(h.t.Context(), Job{Cluster: "c", Number: job}, "ann", true)
	dir := filepath.Join(store, name)
	h.must(errors.Join(err, os.MkdirAll(dir+"/env", 0o700), os.WriteFile(dir+"/env/torch", contents(name, 3), 0o400), os.Chmod(dir+"/env", 0o500),
		os.WriteFile(dir+"/built", nil, 0o600), os.Chtimes(dir, time.Time{}, time.Now().Add(-age)),
		os.WriteFile(filepath.Join(store, "jobs", filepath.Base(h.dir(job))), []byte(`{"environment": "`+name+`"}`), 0o600)))
	h.t.Cleanup(func() { _ = os.Chmod(dir+"/env", 0o700) })
	return store
}

func (h *host) wantEnvironments(store, want string) {
	h.t.Helper()
	found, err := filepath.Glob(store + "/*/env")
	h.must(err)
	if got := strings.NewReplacer(store+"/", "", "/env", "").Replace(strings.Join(found, " ")); got != want {
		h.t.Errorf("the environments are %q, want %q", got, want)
	}
}

func TestEnvironmentsAreDeletedLikeCachesButNotInUse(t *testing.T) {
	const gib, day = 1 << 30 / unit, 24 * time.Hour
	h := newHost(t, 100*gib)
	var store string
	for job, e := range []struct {
		name string
		age  time.Duration
	}{{"expired", 8 * day}, {"old", 2 * day}, {"recent", time.Hour}, {"running", 30 * day}} {
		h.finish(uint64(job+1), "ann", 1, 1)
		store = h.environment(uint64(job+1), e.name, e.age)
	}
	h.running.Store(uint64(4), true)
	h.Sweep(t.Context(), time.Time{})
	h.wantEnvironments(store, "old recent running")
	h.squeeze(10*gib - 1) // the recent bundles take what is missing
	h.wantEnvironments(store, "old recent running")
	h.squeeze(5 * gib)
	h.wantEnvironments(store, "recent running")
	h.squeeze(2*gib - 1) // takes the recent bundles
	h.wantEnvironments(store, "recent running")
	h.squeeze(2*gib - 1)
	h.wantEnvironments(store, "running")
	h.wantFiles("j-1/result j-2/result j-3/result j-4/data j-4/result")

	// The seven days begin at the end of a long job.
	h.running.Clear()
	for job := range uint64(4) {
		h.MarkFetched(t.Context(), h.download(job+1, "result"))
	}
	h.Sweep(t.Context(), time.Now())
	h.wantEnvironments(store, "running")
	if left, _ := os.ReadDir(store + "/jobs"); len(left) > 0 {
		t.Errorf("the record of %s has outlived its directory", left[0].Name())
	}
}

func TestOneCloneOfAnEndedJobStaysWhileThereIsRoom(t *testing.T) {
	const gib = 1 << 30 / unit
	h := newHost(t, 100*gib)
	h.finish(1, "ann", 1, 1)
	store := h.environment(1, "torch", time.Hour)
	clone := func(job string) {
		h.must(os.MkdirAll(filepath.Join(store, job+"-x", "env"), 0o700))
		h.must(os.WriteFile(filepath.Join(store, "jobs", job), []byte(`{"environment": "torch", "clone": "`+job+`-x"}`), 0o600))
	}
	sweep := func(want string) {
		t.Helper()
		h.Sweep(t.Context(), time.Time{})
		h.wantEnvironments(store, want)
	}
	clone("j-1")
	h.running.Store(uint64(1), true)
	sweep("j-1-x torch")
	h.running.Clear()
	h.unacked.Store(uint64(1), true)
	sweep("j-1-x torch")
	h.unacked.Clear()
	clone("j-2")
	sweep("spare-torch torch")
	sweep("spare-torch torch")

	clone("j-3")
	h.squeeze(5 * gib)
	h.wantEnvironments(store, "torch")

	clone("j-4")
	_, err := h.OpenStore(t.Context(), Job{Cluster: "c", Number: 1}, "ann", true)
	h.must(err)
	h.wantEnvironments(store, "spare-torch torch")
	h.must(os.Remove(store + "/torch/built"))
	sweep("")
}

func TestWithoutTheCacheABuildStillGetsNoResults(t *testing.T) {
	h := newHost(t, 1000)
	j := h.submit(1, "mkdir src; touch src/a.c config")
	store, err := h.OpenStore(t.Context(), j, "ann", true)
	h.must(err)
	h.shell(j, "mkdir build; touch build/a.o; echo patched > config; touch -d @1 build/a.o config; touch checkpoint src/log")
	use, err := json.Marshal(setupenv.Use{Given: []setupenv.Stamp{
		{Path: []byte("build")}, {Path: []byte("build/a.o"), Modified: 1e9}, {Path: []byte("config"), Size: 8, Modified: 1e9, Patched: true},
	}})
	h.must(errors.Join(err, os.WriteFile(store+"/jobs/j-1", use, 0o600)))
	paths, err := h.submittedPaths(t.Context(), h.Path(j))
	if got := string(bytes.Join(paths, []byte(" "))); err != nil || got != "config src/a.c src" {
		t.Errorf("the build gets %q, error %v", got, err)
	}
}
