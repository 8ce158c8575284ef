package agent

import (
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/agent/internal/tempdir"
	"rcd/agent/shim"
	"rcd/internal/await"
	"rcd/internal/hostenv"
	"rcd/model"
	"rcd/wire"
)

// shortDir is t.TempDir with a path that leaves room for sockets.
func shortDir(t *testing.T) string {
	t.Helper()
	dir, err := os.MkdirTemp("/tmp", "p")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) }) // the agent may be removing a part of it
	return dir
}

// printed runs a script to its end, and returns its output without the last line break.
func (c *control) printed(t *testing.T, job uint64, change func(*wire.StartJob), script string) string {
	t.Helper()
	c.want(job, change, sh(script)...)
	c.ended(t, job)
	output, _ := c.output(t, model.JobID(job), 0, true)
	return strings.TrimSuffix(output, "\n")
}

func awaitRemoval(t *testing.T, temp string) {
	t.Helper()
	await.True(t, "removal of "+temp, func() bool { return !exists(filepath.Dir(temp)) })
}

func TestWhereAJobGetsItsTemporaryDirectory(t *testing.T) {
	t.Parallel()
	c, ofHost, ofSubmitter := newControl(t), shortDir(t), shortDir(t)
	config := testConfig(dataDir(t), c)
	config.Env = map[string]string{"TMPDIR": ofHost}
	startAgent(t, config)
	job := uint64(0)
	for inherited, want := range map[string]string{
		"":                  ofHost,
		ofSubmitter:         ofSubmitter,
		"/only/on/a/laptop": ofHost,
		filepath.Join(ofSubmitter, strings.Repeat("x", 60)): ofHost,
	} {
		job++
		temp := c.printed(t, job, func(s *wire.StartJob) { s.Env = map[string]string{hostenv.TempParentEnv: inherited} },
			`mkdir "$TMPDIR/sub" && echo "$TMPDIR"`)
		if filepath.Dir(hostenv.LeaseDirOf(temp)) != want {
			t.Fatalf("with %q, TMPDIR is %q; want a directory in %s", inherited, temp, want)
		}
		awaitRemoval(t, temp)
	}
	own := func(s *wire.StartJob) { s.Env = map[string]string{"TMPDIR": ofSubmitter} }
	if got := c.printed(t, job+1, own, `echo "$TMPDIR$TORCHINDUCTOR_CACHE_DIR"`); got != ofSubmitter {
		t.Errorf("got %q, want only the job's own TMPDIR", got)
	}
}

func TestAProjectOrVolumeNeverCoversTheTemporaryDirectory(t *testing.T) {
	start := &wire.StartJob{JobSpec: model.JobSpec{Mirror: &model.Mirror{Path: "/home/ann/project"}, Volumes: []model.Volume{{Path: "/scratch"}}}}
	for path, want := range map[string]bool{"/home/ann/project/tmp": true, "/scratch/tmp": true, "/home/ann": false} {
		if got := isCoveredByMirror(path, start); got != want {
			t.Errorf("%s: got %v, want %v", path, got, want)
		}
	}
}

func TestTheCachesOfTheSubmitterAndTheHostWin(t *testing.T) {
	const torch, hub, tokens = "TORCHINDUCTOR_CACHE_DIR", "TFHUB_CACHE_DIR", "DATA_GYM_CACHE_DIR"
	place := tempdir.Place{Temp: "/tmp/rc-0123456789ab/tmp", Cache: "/tmp/rc-cache-5"}
	outer := shim.Spec{}
	outer.Env = map[string]string{hub: "/of/the/submitter", tokens: "/of/the/host"}
	hostenv.Defaults{tokens: "/of/the/host"}.Record(outer.Env)
	setTempVariables(&outer, place, false)
	inner := outer
	inner.Env, inner.Image = maps.Clone(outer.Env), "image"
	setTempVariables(&inner, place, false)
	for _, env := range []map[string]string{outer.Env, inner.Env} {
		if env[hub] != "/of/the/submitter" || env[tokens] != "/of/the/host" || filepath.Dir(hostenv.In(env)[torch]) != place.Cache {
			t.Errorf("the variables are %v", env)
		}
	}
	if outer.Env[torch] == inner.Env[torch] {
		t.Errorf("an image shares %s with the host", inner.Env[torch])
	}
}

func TestATemporaryDirectoryEndsWithItsLeaseAndNotWithTheAgent(t *testing.T) {
	t.Parallel()
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	earlier := startAgent(t, config)
	c.want(1, func(s *wire.StartJob) { s.Kind = model.KindHold })
	c.want(2, func(s *wire.StartJob) { s.Devices = []string{"box:gpu1"} }, sh(`until [ -e "$TMPDIR/stop" ]; do sleep 0.02; done`)...)
	await.True(t, "both leases", func() bool { return c.isRunning(1) && c.isRunning(2) })
	held := c.printed(t, 3, inside(1), `echo kept >"$TMPDIR/file"; echo "$TMPDIR"`)
	ended := c.printed(t, 4, func(s *wire.StartJob) { s.Lease, s.Hold, s.Devices = 2, 2, []string{"box:gpu1"} }, `echo "$TMPDIR"`)
	earlier.stop()

	dir, err := os.Open(filepath.Dir(held))
	if err != nil {
		t.Fatal(err)
	}
	if unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil {
		t.Error("the directory is not locked, so systemd-tmpfiles would delete old files")
	}
	if err := dir.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(ended, "stop"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	await.True(t, "the end of job 2", func() bool { return exists(config.DataDir, jobsDir, "2-2", "result.cbor") })
	// This one belongs to a job whose record is gone.
	var store tempdir.Store
	if err := store.Load(filepath.Join(config.DataDir, tempRecordsDir)); err != nil {
		t.Fatal(err)
	}
	orphan, err := store.Create(model.JobRef{Job: 9, Lease: 9}, nil, tempdir.Parent{Path: "/tmp"}, "")
	if err != nil {
		t.Fatal(err)
	}

	later := startAgent(t, config)
	awaitRemoval(t, ended)
	awaitRemoval(t, orphan.Temp())
	if got := c.printed(t, 5, inside(1), `cat "$TMPDIR/file"`); got != "kept" {
		t.Errorf("after the restart, the hold has %q", got)
	}
	later.stop()
	if err := Drain(t.Context(), config.DataDir, nil); err != nil || exists(filepath.Dir(held)) {
		t.Errorf("after a drain, the directory exists: %v, error %v", exists(filepath.Dir(held)), err)
	}
}

func TestTheDirectoryOfAFailedJobWaitsForItsHoldOnlyForAWhile(t *testing.T) {
	t.Parallel()
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	earlier := startAgent(t, config)
	keep := func(s *wire.StartJob) { s.KeepS = 600 }
	const fail = `echo trace >"$TMPDIR/file"; echo "$TMPDIR"; exit 3`
	notKept, kept := c.printed(t, 1, keep, fail), c.printed(t, 2, keep, fail)
	earlier.stop()
	later := startAgent(t, config)
	c.want(3, func(s *wire.StartJob) { s.Kind, s.HeldAfter = model.KindHold, 2 })
	await.True(t, "the hold", func() bool { return c.isRunning(3) })
	later.stop()

	startAgentWith(t, config, func(d *Deps) { d.shaped = func(a *agent) { a.handOverTime = 0 } })
	awaitRemoval(t, notKept)
	if got := c.printed(t, 4, inside(3), `cat "$TMPDIR/file"; echo "$TMPDIR"`); got != "trace\n"+kept {
		t.Errorf("the hold has %q, want the file in %s", got, kept)
	}
	c.kill(3)
	awaitRemoval(t, kept)
}

func TestJobsInsideALeaseOfAnEarlierReleaseKeepItsTMPDIR(t *testing.T) {
	spec := shim.Spec{}
	spec.Env = map[string]string{"TMPDIR": "/scratch"}
	err := new(agent).enterTempDir(&job{key: key{2, 1}, hold: 1}, &spec, &wire.StartJob{}, selfAccounts[self])
	if err != nil || len(spec.Env) != 1 || spec.Env["TMPDIR"] != "/scratch" {
		t.Errorf("the variables are %v, error %v", spec.Env, err)
	}
}
