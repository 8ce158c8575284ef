package agent

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// keepRecord creates the record of a job that was acked so many seconds after the epoch.
func keepRecord(t *testing.T, a *agent, k key, acked int64, bytes int) {
	t.Helper()
	if err := os.MkdirAll(a.dirOf(k), 0o700); err != nil {
		t.Fatal(err)
	}
	mark := filepath.Join(a.dirOf(k), ackedFile)
	if err := os.WriteFile(mark, make([]byte, bytes), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(mark, time.Time{}, time.Unix(acked, 0)); err != nil {
		t.Fatal(err)
	}
}

func TestTheOldestAcksAreRemovedUntilBothLimitsHold(t *testing.T) {
	config := testConfig(dataDir(t), newControl(t))
	config.KeepJobs, config.KeepBytes = 3, 100
	a := newTestAgent(t, config)
	for _, step := range []struct {
		key
		acked int64
		bytes int
		left  []key
	}{
		{key{1, 1}, 30, 10, []key{{1, 1}}},
		{key{2, 2}, 10, 10, []key{{1, 1}, {2, 2}}},
		{key{3, 3}, 20, 10, []key{{1, 1}, {2, 2}, {3, 3}}},
		{key{3, 3}, 40, 10, []key{{1, 1}, {2, 2}, {3, 3}}}, // acked again
		{key{4, 4}, 50, 10, []key{{1, 1}, {3, 3}, {4, 4}}},
		{key{5, 5}, 60, 90, []key{{4, 4}, {5, 5}}},
	} {
		keepRecord(t, a, step.key, step.acked, step.bytes)
		a.janitor.add(step.key)
		a.janitor.trim(t.Context())
		if left, err := a.jobKeys(); err != nil || !slices.Equal(left, step.left) {
			t.Fatalf("after %v: %v, %v, want %v", step.key, left, err, step.left)
		}
	}
	if all := a.janitor.registered(); len(all) != 2 {
		t.Errorf("still in memory: %v", all)
	}
}

func TestTheJanitorFollowsRecordsThatAnOperatorHasChanged(t *testing.T) {
	config := testConfig(dataDir(t), newControl(t))
	config.KeepJobs = 2
	a := newTestAgent(t, config)
	latest := func(job uint64) key {
		k, release := a.janitor.holdLatest(job)
		if release != nil {
			release()
		}
		return k
	}
	for _, k := range []key{{1, 9}, {1, 2}} {
		keepRecord(t, a, k, int64(k.lease), 0)
		a.janitor.add(k)
	}
	if k := latest(1); k != (key{1, 9}) {
		t.Errorf("the latest lease is %v", k)
	}
	if err := os.RemoveAll(a.dirOf(key{1, 9})); err != nil {
		t.Fatal(err)
	}
	if k := latest(1); k != (key{1, 2}) {
		t.Errorf("the latest lease with a record is %v", k)
	}
	keepRecord(t, a, key{2, 10}, 10, 0)
	a.janitor.sweep(t.Context())
	if first, second := latest(1), latest(2); first != (key{1, 2}) || second != (key{2, 10}) {
		t.Errorf("found %v and %v: the deleted record must not count, and the new one must", first, second)
	}
}

func TestRemovingALeaseDirectoryFollowsNoLink(t *testing.T) {
	target, link := t.TempDir(), filepath.Join(t.TempDir(), "lease")
	if err := os.Mkdir(filepath.Join(target, "run"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Symlink(target, link); err != nil {
		t.Fatal(err)
	}
	if err := removeLeaseDir(link); err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(filepath.Join(target, "run")); err != nil {
		t.Error(err)
	}
}
