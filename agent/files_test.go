package agent

import (
	"context"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"rcd/agent/config"
	"rcd/agent/proc"
	"rcd/model"
	"rcd/wire"
)

// afterRetention returns a time at which the files of a job that has just ended are due to expire.
func afterRetention() time.Time { return time.Now().Add(model.DefaultKeepResults + time.Hour) }

func TestOnlyAConfiguredRetentionPurgesUnfetchedResults(t *testing.T) {
	for keep, stays := range map[time.Duration]bool{0: true, model.DefaultKeepResults: false} {
		c := testConfig(dataDir(t), newControl(t))
		c.KeepDirectories = keep
		a := newTestAgent(t, c)
		a.files.Release = func(context.Context, uint64, wire.ResultsRelease) error { return nil }
		a.Order(t.Context(), serveBundle(a, "echo weights > model", nil).order(1, 1))
		a.awaitOutcome(t, key{1, 1})
		a.expireFiles(afterRetention())
		if _, err := os.Stat(filepath.Join(a.files.Roots()[0], "j-1", "sub", "model")); (err == nil) != stays {
			t.Errorf("with keep_directories %v: %v", keep, err)
		}
	}
}

// TestAJobStartsWhereItsFilesWereCopied: the directory is removed only after the end of the job.
func TestAJobStartsWhereItsFilesWereCopied(t *testing.T) {
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	files := order(wire.OrderStart, 2, 2, "ignored")
	files.Start.Kind, files.Start.Devices, files.Start.Pinned, files.Start.Stdio, files.Start.Of, files.Start.Files = model.KindCopy, nil, "box:gpu0", model.StdioPipe, 1, true
	a.Order(t.Context(), files)
	if o := a.awaitOutcome(t, key{2, 2}); o.ExitCode == nil || *o.ExitCode != 0 {
		t.Fatalf("copy: %+v", o)
	}
	job := order(wire.OrderStart, 1, 1, sh("test -s environment && sleep 600")...)
	job.Start.Files = true
	a.start1(t, job)
	dir := filepath.Join(a.config.DataDir, "files", "j-1")
	there := func() bool { _, err := os.Stat(dir); return err == nil }
	if a.expireFiles(afterRetention()); !there() {
		t.Error("the files of a running job were removed")
	}
	long := time.Now().Add(-30 * 24 * time.Hour) // the job has changed nothing in its directory since
	if err := os.Chtimes(dir, long, long); err != nil {
		t.Fatal(err)
	}
	a.Order(t.Context(), order(wire.OrderKill, 1, 1))
	if o := a.awaitOutcome(t, key{1, 1}); o.End != model.EndKilled {
		t.Fatalf("job: %+v", o)
	}
	if a.expireFiles(afterRetention().Add(-2 * time.Hour)); !there() {
		t.Error("the files were removed too early")
	}
	if a.expireFiles(afterRetention()); there() {
		t.Error("the files were kept")
	}
}

// TestTheUserOfAJobHasAccessToItsFiles, even if the agent has ended after it created the directory, or has
// a umask.
func TestTheUserOfAJobHasAccessToItsFiles(t *testing.T) {
	if os.Geteuid() != 0 {
		t.Skip("only root can run jobs as other users")
	}
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	root := a.files.Roots()[1]
	if err := os.MkdirAll(filepath.Join(root, "j-1"), 0o700); err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(root)
	start := wire.StartJob{JobRef: model.JobRef{Job: 2}, JobSpec: model.JobSpec{Kind: model.KindCopy, Of: 1, Files: true}}
	if err := a.enterFiles(a.newJob(key{2, 2}, nil), &start, config.Account{User: &proc.User{UID: 12345, GID: 12345}}); err != nil {
		t.Fatal(err)
	}
	parent, err := os.Stat(root)
	if err != nil || parent.Mode().Perm() != 0o711 {
		t.Errorf("%v, %v", parent.Mode(), err)
	}
	dir, err := os.Stat(start.Cwd)
	if err != nil || dir.Sys().(*syscall.Stat_t).Uid != 12345 {
		t.Errorf("%+v, %v", dir, err)
	}
}
