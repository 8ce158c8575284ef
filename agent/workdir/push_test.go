package workdir

import (
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"rcd/internal/disk/room"
	"rcd/internal/files/bundle"
	"rcd/internal/files/edits"
)

// pushFixture is a job directory that started with the file src/a, which contains "old".
type pushFixture struct {
	*testing.T
	dirs *Dirs
	job  Job
}

func newPushFixture(t *testing.T) pushFixture {
	plenty := room.Space{Bytes: 1 << 40, Files: 1 << 30}
	d, err := Open(t.Context(), Config{
		DataDir: t.TempDir(), Log: slog.New(slog.DiscardHandler), InUse: func(uint64) bool { return true },
		Stat: func(string) (room.Disk, error) { return room.Disk{Size: plenty, Free: plenty}, nil },
	})
	f := pushFixture{t, d, Job{Cluster: "c", Number: 1, MountPoints: []string{"volume"}}}
	f.check(err)
	f.check(d.Create(t.Context(), f.job))
	f.shell("mkdir src; printf old >src/a")
	f.check(d.RecordCopied(t.Context(), f.job))
	d.Describe(f.job, "ann", nil, "")
	return f
}

func (f pushFixture) check(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f pushFixture) shell(script string) {
	f.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = f.dirs.Path(f.job)
	if out, err := cmd.CombinedOutput(); err != nil {
		f.Fatalf("%s: %v\n%s", script, err, out)
	}
}

func pushRequest(name, text, fetched string) edits.Request {
	return edits.Request{Write: true, Files: []edits.File{{
		Path: []byte(name), Size: int64(len(text)), Mode: 0o644,
		Contents: bundle.SumOf([]byte(text)).String(), Fetched: bundle.SumOf([]byte(fetched)).String(),
	}}}
}

func (f pushFixture) push(name, text, fetched string, want edits.Verdict) {
	f.Helper()
	got, err := f.dirs.push(f.Context(), f.dirs.Path(f.job), pushRequest(name, text, fetched), strings.NewReader(text), func(string) error { return nil })
	if err != nil || got[0] != want {
		f.Fatalf("push %s: %v, %v; want %s", name, got, err, want)
	}
}

func (f pushFixture) wantResults(want string) {
	f.Helper()
	var got []string
	for e, err := range f.dirs.Results(f.Context(), f.job, Selection{}) {
		f.check(err)
		got = append(got, string(e.Path))
	}
	if strings.Join(got, " ") != want {
		f.Fatalf("results are %q, want %q", got, want)
	}
}

func TestPushKeepsTheJobsWork(t *testing.T) {
	for _, c := range []struct {
		name, job, path, fetched string
		want                     edits.Verdict
		after                    string
	}{
		{"hard link", "ln src/a ../cached", "src/a", "", edits.Pushed, "grep new src/a; grep old ../cached"},
		{"changed", "printf job >src/a", "src/a", "", edits.Changed, "grep job src/a"},
		{"created", "printf job >b", "b", "", edits.Changed, "grep job b"},
		{"fetched", "printf job >src/a", "src/a", "job", edits.Pushed, "grep new src/a"},
		{"changed after fetch", "printf job2 >src/a", "src/a", "job", edits.Changed, "grep job2 src/a"},
		{"deleted", "rm -r src", "src/a", "", edits.Deleted, "test ! -e src"},
		{"rotated out", "", "ckpt", "new", edits.Same, "test ! -e ckpt"},
		{"symlink", "ln -s .. up", "up/b", "", edits.Blocked, "test ! -e ../b"},
		{"directory", "", "src", "", edits.Blocked, "grep old src/a"},
		{"volume", "", "volume/b", "", edits.Blocked, "test ! -e volume"},
	} {
		t.Run(c.name, func(t *testing.T) {
			f := newPushFixture(t)
			f.shell(c.job)
			f.push(c.path, "new", c.fetched, c.want)
			f.shell(c.after)
		})
	}
}

func TestPushRejectsBadRequests(t *testing.T) {
	f := newPushFixture(t)
	for _, c := range []struct {
		path, data string
		refusal    error
	}{{"../b", "new", nil}, {"src/a", "ne", nil}, {"src/a", "NEW", nil}, {"src/a", "new", errors.New("ended")}} {
		accepts := func(string) error { return c.refusal }
		if _, err := f.dirs.push(t.Context(), f.dirs.Path(f.job), pushRequest(c.path, "new", ""), strings.NewReader(c.data), accepts); err == nil {
			t.Errorf("%+v: want an error", c)
		}
	}
	f.shell("grep old src/a; test ! -e ../b")
	f.wantResults("")
}

func TestPushAdvancesTheTimeByWholeSeconds(t *testing.T) {
	f := newPushFixture(t)
	var last int64
	for _, text := range []string{"1", "2", "3"} {
		f.push("src/a", text, "", edits.Pushed)
		info, err := os.Stat(filepath.Join(f.dirs.Path(f.job), "src/a"))
		f.check(err)
		if info.ModTime().Unix() <= last {
			t.Errorf("version %s has time %d, want more than %d", text, info.ModTime().Unix(), last)
		}
		last = info.ModTime().Unix()
	}
}

func TestPushesAreNotResultsAndLastOneAttempt(t *testing.T) {
	f := newPushFixture(t)
	f.shell("printf saved >notebook")
	for range 2 {
		f.push("src/a", "one", "", edits.Pushed)
		f.push("src/a", "two", "", edits.Pushed)
		f.push("src/a", "two", "", edits.PushedBefore)
		f.push("new/deep/b", "one", "", edits.Pushed)
		f.push("notebook", "edited", "saved", edits.Pushed)
		f.push("c", "one", "", edits.Pushed)
		f.wantResults("")
		f.shell("echo job >>c")
		f.check(f.dirs.RevertPushes(f.job))
		f.wantResults("c notebook")
		f.shell("grep old src/a; grep saved notebook; grep onejob c; rm c; test ! -e new")
	}
}
