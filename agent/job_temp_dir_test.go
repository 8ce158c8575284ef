package agent

import (
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/agent/shim"
	"rcd/agent/tempdir"
	"rcd/internal/jobenv/hostenv"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

// shortDir is t.TempDir with a path that leaves room for sockets.
func shortDir(t *testing.T) string { return shortDirIn(t, "/tmp") }

func shortDirIn(t *testing.T, parent string) string {
	t.Helper()
	dir, err := os.MkdirTemp(parent, "p")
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
	cache := filepath.Dir(c.printed(t, 5, inside(1), `echo "$TORCHINDUCTOR_CACHE_DIR"`))
	earlier.stop()

	for _, path := range []string{filepath.Dir(held), cache} {
		dir, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		if unix.Flock(int(dir.Fd()), unix.LOCK_EX|unix.LOCK_NB) == nil {
			t.Errorf("%s is not locked, so systemd-tmpfiles would delete old files", path)
		}
		if err := dir.Close(); err != nil {
			t.Fatal(err)
		}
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
	if got := c.printed(t, 6, inside(1), `cat "$TMPDIR/file"`); got != "kept" {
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

func TestTheDirectoryOfAFailedJobWaitsForAHoldThatStartsSlowly(t *testing.T) {
	t.Parallel()
	c, signals := newControl(t), t.TempDir()
	var delayNext atomic.Bool
	resume, release := context.WithCancel(t.Context())
	defer release()
	startAgentWith(t, testConfig(dataDir(t), c), func(d *Deps) {
		d.shaped = func(a *agent) { a.handOverTime = 0 }
		d.reached = func(p point) {
			if p == atVacated && delayNext.Swap(false) {
				<-resume.Done()
			}
		}
	})
	keep := func(s *wire.StartJob) { s.KeepS = 600 }
	c.want(1, keep, sh(`echo trace >"$TMPDIR/file"; until [ -e '`+signals+`/fail' ]; do sleep 0.02; done; exit 3`)...)
	await.True(t, "the job", func() bool { return c.isRunning(1) })
	delayNext.Store(true)
	onOtherDevice := []string{"box:gpu1"} // so that the order can arrive before the job fails
	c.want(2, func(s *wire.StartJob) { s.Kind, s.HeldAfter, s.Devices = model.KindHold, 1, onOtherDevice })
	await.True(t, "the order of the hold", func() bool { return !delayNext.Load() })
	if err := os.WriteFile(filepath.Join(signals, "fail"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	c.ended(t, 1)
	awaitRemoval(t, c.printed(t, 3, keep, `echo "$TMPDIR"; exit 3`)) // it fails later, and has no hold

	release()
	await.True(t, "the hold", func() bool { return c.isRunning(2) })
	if got := c.printed(t, 4, func(s *wire.StartJob) { s.Lease, s.Hold, s.Devices = 2, 2, onOtherDevice }, `cat "$TMPDIR/file"`); got != "trace" {
		t.Errorf("the hold has %q, want the file of the failed job", got)
	}
}

func TestAJobCreatesTheTMPDIROfItsHostOnlyIfItIsPerUser(t *testing.T) {
	t.Parallel()
	for name, wantCreated := range map[string]bool{"tmp": false, "tmp-$USER": true} {
		c, scratch := newControl(t), shortDir(t)
		config := testConfig(dataDir(t), c)
		config.Env = map[string]string{"TMPDIR": filepath.Join(scratch, name)}
		startAgent(t, config)
		temp := c.printed(t, 1, nil, `echo "$TMPDIR"`)
		if created, err := os.ReadDir(scratch); err != nil || (len(created) > 0) != wantCreated || strings.HasPrefix(temp, scratch) != wantCreated {
			t.Errorf("with %s, TMPDIR is %q and the job has created %v, error %v", name, temp, created, err)
		}
	}
}

func TestAJobStartsInsideALeaseWhoseDirectoryIsUnusable(t *testing.T) {
	t.Parallel()
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	config.Env = map[string]string{"TMPDIR": shortDir(t)}
	startAgent(t, config)
	c.want(1, func(s *wire.StartJob) { s.Kind = model.KindHold })
	await.True(t, "the hold", func() bool { return c.isRunning(1) })
	dir := filepath.Dir(c.printed(t, 2, inside(1), `echo "$TMPDIR"`))
	if err := errors.Join(os.RemoveAll(dir), os.WriteFile(dir, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	warning, got, _ := strings.Cut(c.printed(t, 3, inside(1), `echo "${TMPDIR-unset}"`), "\n")
	if !strings.Contains(warning, dir) || got != "unset" {
		t.Errorf("got %q and %q, want a warning about %s and no TMPDIR", warning, got, dir)
	}
}

func TestAKilledJobNeitherWaitsForItsDirectoryNorLeavesIt(t *testing.T) {
	t.Parallel()
	var a *agent
	startAgentWith(t, testConfig(dataDir(t), newControl(t)), func(d *Deps) { d.shaped = func(shaped *agent) { a = shaped } })
	killed, kill := context.WithCancel(t.Context())
	parent, responds, late := shortDir(t), make(chan struct{}), make(chan tempdir.Dir, 1)
	_, err := a.awaitCreation(nil, killed.Done(), func() (tempdir.Dir, error) {
		kill()
		<-responds
		d, err := a.tempDirs.Create(model.JobRef{Job: 1, Lease: 1}, nil, tempdir.Parent{Path: parent}, "")
		late <- d
		return d, err
	})
	close(responds)
	d := <-late
	if !errors.Is(err, proc.ErrNoResponse) || d.Path == "" {
		t.Fatalf("got %v and then %v, want an error and then a directory", err, d)
	}
	awaitRemoval(t, d.Temp())
}

func TestAJobIsToldWhyItsDirectoryIsOnAnotherDisk(t *testing.T) {
	t.Parallel()
	c, disk := newControl(t), shortDirIn(t, memoryTempDir)
	startAgent(t, testConfig(dataDir(t), c))
	long := strings.Repeat("x", 60)
	job := uint64(0)
	for parent, told := range map[string]bool{
		filepath.Join(disk, long):              true,
		filepath.Join(disk, "rc-0123456789ab"): false,
		filepath.Join(shortDir(t), long):       false,
	} {
		if err := os.Mkdir(parent, 0o700); err != nil {
			t.Fatal(err)
		}
		job++
		got := c.printed(t, job, func(s *wire.StartJob) { s.Env = map[string]string{hostenv.TempParentEnv: parent} }, "true")
		if strings.Contains(got, parent) != told || (got != "") != told {
			t.Errorf("with %s, the job prints %q; want a warning: %v", parent, got, told)
		}
	}
	full := errors.New("/tmp is full")
	if got := tempWarnings(memoryTempDir, nil, full); len(got) != 1 || !strings.Contains(got[0], full.Error()) {
		t.Errorf("got %q, want one warning with the error of /tmp", got)
	}
}

func TestRaysSocketsFitInALongTMPDIR(t *testing.T) {
	t.Parallel()
	c := newControl(t)
	startAgent(t, testConfig(dataDir(t), c))
	long := map[string]string{hostenv.TempParentEnv: filepath.Join(shortDir(t), "scratch-of-the-host")}
	inLong := func(s *wire.StartJob) { s.Env = maps.Clone(long) }
	short := c.printed(t, 1, inLong, `touch "$TMPDIR/file"; [ -e "$RAY_TMPDIR/file" ] && echo "$RAY_TMPDIR"`)
	const socket = "/ray/session_2027-01-10_09-36-44_566210_4194304/sockets/plasma_store"
	if short == "" || len(short+socket) > 107 {
		t.Fatalf("RAY_TMPDIR is %q, want a short path to TMPDIR", short)
	}
	awaitRemoval(t, short)
	long[hostenv.RayTempEnv] = "/own"
	if got := c.printed(t, 2, inLong, `echo "$RAY_TMPDIR"`); got != "/own" {
		t.Errorf("got %q, want the submitter's value", got)
	}
}

func TestRayUsesTheOwnTmpOfAContainer(t *testing.T) {
	for temp, want := range map[string]string{"/scratch/of/the/host/rc-0123456789ab/tmp": "/tmp", "/tmp/rc-0123456789ab/tmp": ""} {
		spec := shim.Spec{}
		spec.Env, spec.Image = map[string]string{}, "image"
		setTempVariables(&spec, tempdir.Place{Temp: temp}, false)
		new(agent).shortenTempForRay(&job{}, &spec)
		if got := spec.Env[hostenv.RayTempEnv]; got != want || hostenv.In(spec.Env)[hostenv.RayTempEnv] != want {
			t.Errorf("with %s, RAY_TMPDIR is %q, want the host default %q", temp, got, want)
		}
	}
}
