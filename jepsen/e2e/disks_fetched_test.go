package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"rcd/agent/state"
)

func TestFetchedResultsDoNotFillAHost(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, Disks: map[string]int64{"box": 400}})
	u := c.inProject("ann")
	const train = ` sh -c 'mkdir -p out; head -c 25M /dev/urandom >out/new; mv out/new out/model'`
	unfetched := u.must("id=$(rc run --detach sh -c 'head -c 60M /dev/urandom >only'); rc wait $id >&2; echo $id")
	first := u.says(0, "rc run"+train, `fetched .* from job (j-\d+)`)
	for range 17 { // more than the disk holds
		u.must("rc run" + train)
	}
	u.says(3, "rc fetch "+first, "the owner had fetched")
	u.wants("rc fetch "+unfetched+" >&2; wc -c <only", fmt.Sprint(60<<20))
}

func TestAHostEvictsOnlyWhatWasFetchedCompletely(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1, Disks: map[string]int64{"box": 100}})
	c.AddHost("far", 1)
	u := c.inProject("ann")
	run := func(flags, script string) string {
		return u.must("id=$(rc run --detach " + flags + " sh -c 'mkdir -p out; " + script + "'); rc wait --fetch $id >&2; echo $id")
	}
	const onBox, withResults = "-d box:gpu0", "-d box:gpu0 --results out"
	partial := run(withResults, "echo 1 >out/a; echo 1 >rest")
	changed := run(onBox, "echo 2 >out/a")
	u.must("rc cp step " + changed + ":out/later")
	run(withResults, "echo 3 >out/a; ln -s a out/link")
	u.must("rc fetch " + run(withResults, "echo 4 >out/a; echo 4 >rest") + " .")
	sweep := run(onBox+" --each n=1,2", "echo {n} >out/a")
	run("--hosts 2", "mktemp out/rank-XXXXXX")
	c.Agent.End(syscall.SIGTERM)
	c.Agent.Start(t)

	// At 15% free, a small disk evicts only fetched directories.
	var disk syscall.Statfs_t
	if err := syscall.Statfs(c.Agent.DataDir, &disk); err != nil {
		t.Fatal(err)
	}
	filler := make([]byte, (disk.Bavail-disk.Blocks*15/100)*uint64(disk.Bsize))
	if err := os.WriteFile(c.Agent.Path("/tmp/filler"), filler, 0o600); err != nil {
		t.Fatal(err)
	}
	c.Eventually("the eviction", func() error {
		left, err := filepath.Glob(c.Agent.DataDir + "/files/j-*")
		if len(left) != 2 {
			return fmt.Errorf("the directories are %v, want %s and %s", left, partial, changed)
		}
		return err
	})
	u.must("rc cp " + partial + ":rest ..; rc cp " + changed + ":out/later ..")
	u.says(0, "rc fetch "+sweep, "fetched earlier")
	u.says(3, "rm -r "+sweep+"; rc fetch "+sweep, "deleted")
}

func TestOnlyJobsThatChangedFilesAreListedAsUnfetched(t *testing.T) {
	t.Parallel()
	u := Start(t, bin, Options{Controllers: 1, Devices: 1}).inProject("ann")
	u.must("rc run sh step; rc wait $(rc run --detach true); rc wait $(rc run --detach --results out true)")
	if out := u.must("rc run true 2>&1"); strings.Contains(out, "not fetched") || strings.Contains(out, "not been fetched") {
		t.Errorf("want no warning about jobs that wrote nothing, got: %s", out)
	}
	id := u.must("id=$(rc run --detach rm out/step); rc wait $id >&2; echo $id")
	u.must(u.says(2, "rc run true", id+` deleted "out/step"`+fetchStep))
}

func TestADownloadLeavesNoSecondCopyOnItsHost(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	u := c.inProject("ann")
	u.must("rc run --no-mirror --sync . --fetch sh -c 'head -c 80M /dev/urandom >model; cksum model >sum'; cksum model | cmp - sum")
	if used := state.Size(filepath.Join(c.Agent.DataDir, "jobs")); used > 40<<20 {
		t.Errorf("job records use %d MiB after a download of 80 MiB, want at most 40", used>>20)
	}
}
