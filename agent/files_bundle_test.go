package agent

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"rcd/agent/transfer"
	"rcd/agent/workdir"
	"rcd/client"
	"rcd/internal/files/bundle"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

// bundleServer stands for the controllers. It has one bundle.
type bundleServer struct {
	transfer.Controllers // no job has layers

	objects map[string][]byte
	id      bundle.Sum
	before  func(context.Context) error // of each request; may be nil
}

// serveBundle lets an agent fetch a bundle with the file sub/t.sh and further entries.
func serveBundle(a *agent, script string, before func(context.Context) error, more ...bundle.Entry) *bundleServer {
	s := &bundleServer{objects: map[string][]byte{}, before: before}
	add := func(object []byte) bundle.Ref {
		s.objects[bundle.SumOf(object).String()] = object
		return bundle.Ref{Sum: bundle.SumOf(object), Size: int64(len(object))}
	}
	list := bundle.EncodeList(append([]bundle.Entry{
		{Path: []byte("sub"), Type: bundle.Dir, Mode: 0o755},
		{Path: []byte("sub/t.sh"), Type: bundle.File, Mode: 0o644, Size: int64(len(script))},
	}, more...))
	s.id = add(bundle.Manifest{Lists: []bundle.Ref{add(list)}, Data: []bundle.Ref{add([]byte(script))}}.Encode()).Sum
	a.controllers = func() (transfer.Controllers, error) { return s, nil }
	return s
}

func (s *bundleServer) BundleObject(ctx context.Context, _, sum string) ([]byte, error) {
	if s.before != nil {
		if err := s.before(ctx); err != nil {
			return nil, err
		}
	}
	return s.objects[sum], nil
}

func (*bundleServer) Close() {}

func (s *bundleServer) order(job, lease uint64) wire.Order {
	o := order(wire.OrderStart, job, lease, "sh", "t.sh")
	o.Start.Bundle, o.Start.Owner, o.Start.Cwd = &model.Bundle{ID: s.id.String()}, "ann", "sub"
	return o
}

func TestAJobStartsInItsBundleAndARetryFindsWhatItWrote(t *testing.T) {
	config := testConfig(dataDir(t), newControl(t))
	a := newTestAgent(t, config)
	s := serveBundle(a, "echo $RC_ATTEMPT >> ../attempts", nil)
	dir := filepath.Join(config.DataDir, "files", "j-1")
	for attempt := range uint32(2) {
		o := s.order(1, uint64(attempt+1))
		o.Start.Attempt = attempt
		a.Order(t.Context(), o)
		if o := a.awaitOutcome(t, key{1, o.Lease}); o.ExitCode == nil || *o.ExitCode != 0 || o.Directory != dir {
			t.Fatalf("%+v", o)
		}
	}
	if got := read(t, dir, "attempts"); got != "1\n2\n" {
		t.Errorf("the attempts wrote %q", got)
	}
	if jobs := newTestAgent(t, config).Jobs(); len(jobs) != 2 || jobs[1].Directory != dir {
		t.Errorf("the next agent reports %+v", jobs)
	}
}

func TestAJobThatFetchesIsReportedCanBeKilledAndSurvivesItsAgent(t *testing.T) {
	config := testConfig(dataDir(t), newControl(t))
	var requests atomic.Int64
	hang := func(ctx context.Context) error { requests.Add(1); <-ctx.Done(); return ctx.Err() }
	a := newTestAgent(t, config)
	s := serveBundle(a, "exit 3", hang)
	a.Order(t.Context(), s.order(1, 1))
	await.True(t, "a request", func() bool { return requests.Load() == 1 })
	if jobs := a.Jobs(); len(jobs) != 1 || jobs[0].Phase != wire.PhaseStarting {
		t.Errorf("reported %+v", jobs)
	}
	a.Order(t.Context(), order(wire.OrderKill, 1, 1))
	if o := a.awaitOutcome(t, key{1, 1}); o.End != model.EndKilled || o.Directory != "" {
		t.Errorf("%+v", o)
	}

	a.Order(t.Context(), s.order(2, 2))
	await.True(t, "a request", func() bool { return requests.Load() == 2 })
	a.close(a.stop)
	a = newTestAgent(t, config)
	a.Order(t.Context(), serveBundle(a, "exit 3", nil).order(2, 2))
	if o := a.awaitOutcome(t, key{2, 2}); o.ExitCode == nil || *o.ExitCode != 3 {
		t.Errorf("%+v", o)
	}
}

func TestACopyWaitsForTheBundleOfItsJob(t *testing.T) {
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	fetch := make(chan struct{})
	a.Order(t.Context(), serveBundle(a, "true", func(context.Context) error { <-fetch; return nil }).order(1, 1))
	o := order(wire.OrderStart, 2, 2, "ignored")
	o.Start.JobSpec = model.JobSpec{Kind: model.KindCopy, Pinned: "box:gpu0", Stdio: model.StdioPipe, Of: 1, Files: true, Cwd: "sub", Submitter: "ann"}
	o.Start.Devices = nil
	a.Order(t.Context(), o)
	await.True(t, "the copy", func() bool { a.mu.Lock(); defer a.mu.Unlock(); return a.jobs[key{2, 2}].state >= jobPreparing })
	close(fetch)
	if o := a.awaitOutcome(t, key{2, 2}); o.ExitCode == nil || *o.ExitCode != 0 {
		t.Errorf("%+v", o)
	}
	if _, err := os.Stat(filepath.Join(a.config.DataDir, "files", "j-1", "sub", "environment")); err != nil {
		t.Errorf("the copy did not run in the directory of the job: %v", err)
	}
}

func TestFilesThatAreLostOrDoNotFitQuarantineNoDevice(t *testing.T) {
	var huge []bundle.Entry // 100 TB
	for i := range 4000 {
		huge = append(huge, bundle.Entry{Path: []byte(model.JobID(uint64(i))), Type: bundle.File, Size: bundle.MaxObjects * bundle.MaxObject})
	}
	for reason, c := range map[string]struct {
		err     error
		entries []bundle.Entry
		origin  model.Origin
	}{
		"backups do not contain files": {client.ErrBundleLost, nil, model.OriginJob},
		"is not a directory":           {nil, []bundle.Entry{{Path: []byte("sub/t.sh/x"), Type: bundle.File}}, model.OriginJob},
		"file name too long":           {nil, []bundle.Entry{{Path: []byte(strings.Repeat("x", 300)), Type: bundle.File}}, model.OriginJob},
		"no room on the disk of /":     {nil, huge, model.OriginHost},
	} {
		a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
		s := serveBundle(a, "true", func(context.Context) error { return c.err }, c.entries...)
		for n := uint64(1); n <= maxStartFailures; n++ {
			a.Order(t.Context(), s.order(n, n))
			if o := a.awaitOutcome(t, key{n, n}); o.End != model.EndStartFailed || o.Origin != c.origin || (o.Refusal == model.RefusalNoRoom) != (c.origin == model.OriginHost) || len(o.Faults) > 0 || !strings.Contains(o.Reason, reason) {
				t.Errorf("%s: %+v", reason, o)
			}
		}
	}
}

func TestADirectoryStaysOnlyForAJobThatMayBeRetried(t *testing.T) {
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	const killed = "mkdir ../started; exec sleep 600" // the host does not know the cause of a kill
	for i, c := range []struct {
		script  string
		attempt uint32
		stays   bool
	}{{killed, 0, true}, {killed, 1, false}, {"exit 0", 0, false}, {"exit 1", 0, false}} {
		n := uint64(i + 1)
		dir, o := a.files.Path(workdir.Job{Number: n}), serveBundle(a, c.script, nil).order(n, n)
		o.Start.Retries, o.Start.Attempt = 1, c.attempt
		a.Order(t.Context(), o)
		if c.script == killed {
			await.True(t, "the start", func() bool { _, err := os.Stat(filepath.Join(dir, "started")); return err == nil })
			a.Order(t.Context(), order(wire.OrderKill, n, n))
		}
		a.awaitOutcome(t, key{n, n})
		a.expireFiles(afterRetention())
		if _, err := os.Stat(dir); (err == nil) != c.stays {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// A stopping agent cancels its checks, which then fail or fall back to a default.
func TestAJobThatIsStartingWhenItsAgentStopsIsLeftToTheNextAgent(t *testing.T) {
	for _, c := range []struct{ name, setup, tempParent string }{
		{name: "no check is running"},
		{name: "the plan of --setup fails", setup: "true"},
		{name: "the check of TMPDIR fails", tempParent: shortDir(t)},
	} {
		t.Run(c.name, func(t *testing.T) {
			config := testConfig(dataDir(t), newControl(t))
			config.Env = map[string]string{"TMPDIR": c.tempParent}
			start := func(a *agent, setup string) {
				o := serveBundle(a, `case $TMPDIR in '`+c.tempParent+`'/*) exit 3; esac`, nil).order(1, 1)
				o.Start.Setup, o.Start.Attempt = setup, 1
				a.Order(t.Context(), o)
			}
			first := newTestAgent(t, config)
			first.deps.reached = func(p point) {
				switch p {
				case atFenceRaised:
					first.stop()
				case atSpecWritten:
					t.Error("the agent has started a job after it was stopped")
				}
			}
			start(first, c.setup)
			<-first.ctx.Done()
			first.close(first.stop)

			next := newTestAgent(t, config)
			start(next, "") // a build would need Python
			if o := next.awaitOutcome(t, key{1, 1}); o.ExitCode == nil || *o.ExitCode != 3 {
				t.Errorf("the job ended with %v (%s), want exit code 3", o.End, o.Reason)
			}
		})
	}
}
