package agent

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"rcd/agent/shim"
	"rcd/agent/workdir"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/relay"
	"rcd/wire"
)

var (
	preemption = model.Kill{Reason: "preempted for j-9", Cause: model.KillPreempted}
	requeue    = model.Kill{Reason: "requeued by ann", Cause: model.KillRequeue}
)

// Parts of scripts, which run in a directory of the test.
const (
	noteSignal = `trap 'cat $RC_STOP_FILE >> signals' USR1; `
	untilGo    = `: >ready$RC_JOB_ID; until [ -e go$RC_JOB_ID ]; do sleep 0.01; done`
)

// stopTest has an agent and a directory for its jobs.
type stopTest struct {
	*agent
	t   *testing.T
	dir string
}

func newStopTest(t *testing.T) *stopTest {
	t.Parallel()
	return &stopTest{newTestAgent(t, testConfig(dataDir(t), newControl(t))), t, t.TempDir()}
}

// launch starts a script under lease 1, and waits until it is ready.
func (s *stopTest) launch(job uint64, signal, script string, change func(*wire.Order)) {
	s.t.Helper()
	o := order(wire.OrderStart, job, 1, sh(script)...)
	o.Start.Cwd = s.dir
	if signal != "" {
		o.Start.Env = map[string]string{model.GraceSignalEnv: signal}
	}
	if change != nil {
		change(&o)
	}
	s.start1(s.t, o)
	s.awaitFile("ready" + model.JobID(job))
}

// restart replaces the agent by a new one, which adopts the jobs.
func (s *stopTest) restart() {
	s.t.Helper()
	s.close(s.stop)
	s.agent = newTestAgent(s.t, s.config)
}

func (s *stopTest) handleOf(job uint64) *shim.Handle {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.jobs[key{job, 1}].handle
}

func (s *stopTest) awaitFile(name string) {
	s.t.Helper()
	await.True(s.t, "the file "+name, func() bool { _, err := os.Stat(filepath.Join(s.dir, name)); return err == nil })
}

func (s *stopTest) touch(name string) {
	s.t.Helper()
	if err := os.WriteFile(filepath.Join(s.dir, name), nil, 0o600); err != nil {
		s.t.Fatal(err)
	}
}

// send orders a kill under lease 1.
func (s *stopTest) send(job uint64, kill model.Kill) wire.OrderAck {
	return s.Order(s.t.Context(), wire.Order{Kind: wire.OrderKill, Job: job, Lease: 1, Kill: kill})
}

// awaitStopped waits until the shim of a job has its stop.
func (s *stopTest) awaitStopped(job uint64) {
	s.t.Helper()
	h := s.handleOf(job)
	await.True(s.t, "the stop", func() bool { return h.Status().Killing.Cause.Returns() })
}

func (s *stopTest) awaitSignals(want string) {
	s.t.Helper()
	await.True(s.t, "the signals "+want, func() bool { got, _ := os.ReadFile(filepath.Join(s.dir, "signals")); return string(got) == want })
}

func (s *stopTest) wantEnd(k key, end model.EndKind, code int32, warned bool) {
	s.t.Helper()
	if o := s.awaitOutcome(s.t, k); o.End != end || o.ExitCode == nil || *o.ExitCode != code || o.Warned != warned {
		s.t.Errorf("job %d: got %+v, want %s with code %d and warned %v", k.job, o, end, code, warned)
	}
}

func TestAStoppedJobGetsOneSignalAlsoAfterARestartOfItsAgent(t *testing.T) {
	s := newStopTest(t)
	s.launch(1, "USR1@5m", noteSignal+untilGo, nil)
	if r := s.send(1, preemption).Job; !r.Killing || !r.Yielding {
		t.Errorf("reported as %+v", r)
	}
	s.awaitSignals("preempted\n")
	s.restart()
	s.send(1, preemption)
	s.awaitStopped(1)
	s.touch("goj-1")
	s.wantEnd(key{1, 1}, model.EndExited, 0, true)
	s.awaitSignals("preempted\n")
}

func TestAStopEndsAJobAfterItsGraceTime(t *testing.T) {
	for name, signal := range map[string]string{"no signal": "", "a signal": "USR1@100ms"} {
		t.Run(name, func(t *testing.T) {
			s := newStopTest(t)
			s.launch(1, signal, noteSignal+untilGo, nil)
			s.send(1, requeue)
			s.wantEnd(key{1, 1}, model.EndRequeued, 143, true)
		})
	}
}

func TestAStopEndsAtTheTimeLimit(t *testing.T) {
	s := newStopTest(t)
	s.launch(1, "USR1@5m", noteSignal+untilGo, func(o *wire.Order) { o.Start.MaxRuntimeS = 8 })
	s.send(1, preemption)
	s.wantEnd(key{1, 1}, model.EndPreempted, 143, true)
}

func TestAKillOverridesAStop(t *testing.T) {
	s := newStopTest(t)
	s.launch(1, "USR1@5m", noteSignal+untilGo, nil)
	s.send(1, requeue)
	s.awaitSignals("requeued\n")
	if r := s.send(1, model.Kill{}).Job; !r.Killing || r.Yielding {
		t.Errorf("reported as %+v", r)
	}
	s.wantEnd(key{1, 1}, model.EndKilled, 143, true)
}

func TestAJobThatWasWarnedOfItsLimitGetsNoSecondSignal(t *testing.T) {
	s := newStopTest(t)
	s.launch(1, "USR1@5m", noteSignal+untilGo+"; sleep 0.1; cat $RC_STOP_FILE > last", func(o *wire.Order) { o.Start.MaxRuntimeS = 299 })
	s.awaitSignals("time_limit\n")
	s.send(1, preemption)
	s.awaitStopped(1)
	s.touch("goj-1")
	s.wantEnd(key{1, 1}, model.EndExited, 0, true)
	if got := read(t, s.dir, "signals") + read(t, s.dir, "last"); got != "time_limit\npreempted\n" {
		t.Errorf("the signals and the last text of the file: %q", got)
	}
}

func TestAStopWaitsForAHandler(t *testing.T) {
	for name, handles := range map[string]bool{"one appears": true, "the job finishes without": false} {
		t.Run(name, func(t *testing.T) {
			s, script := newStopTest(t), untilGo
			if handles {
				script += "; " + noteSignal + "until [ -s signals ]; do sleep 0.01; done"
			}
			s.launch(1, "USR1@5m", script, nil)
			s.send(1, preemption)
			s.awaitStopped(1)
			s.touch("goj-1")
			s.wantEnd(key{1, 1}, model.EndExited, 0, handles)
		})
	}
}

func TestAJobThatHasNotStartedEndsAtItsStop(t *testing.T) {
	s := newStopTest(t)
	o := order(wire.OrderKill, 1, 1, "true")
	o.Kill, o.Start.Env = preemption, map[string]string{model.GraceSignalEnv: "USR1@5m"}
	s.Order(t.Context(), o)
	if o := s.awaitOutcome(t, key{1, 1}); o.End != model.EndPreempted || o.ExitCode != nil || o.Warned {
		t.Errorf("%+v", o)
	}
}

func TestJobsInsideAStoppedJobGetTheSignalAndTheTime(t *testing.T) {
	s := newStopTest(t)
	s.launch(1, "USR1@5m", untilGo, nil) // without a handler
	s.launch(2, "", noteSignal+untilGo, func(o *wire.Order) { o.Start.Hold = 1 })
	s.launch(3, "USR2@1ms", `trap 'echo own >> own' USR2; `+untilGo, func(o *wire.Order) { o.Start.Hold = 1 })
	s.send(1, preemption)
	s.awaitSignals("preempted\n")
	s.awaitFile("own")
	s.awaitStopped(1)
	s.touch("goj-1")
	<-s.handleOf(1).Done()
	s.touch("goj-2")
	s.wantEnd(key{2, 1}, model.EndExited, 0, true)
	if _, o := s.phase(key{1, 1}); o != nil {
		t.Errorf("the job has ended before one inside it: %+v", o)
	}
	s.touch("goj-3")
	s.wantEnd(key{3, 1}, model.EndExited, 0, true)
	s.wantEnd(key{1, 1}, model.EndExited, 0, true)
}

func TestJobsInsideKeepTheirTimeIfTheAgentRestartsAfterTheOuterJobHasExited(t *testing.T) {
	s := newStopTest(t)
	s.launch(1, "USR1@5m", untilGo, nil)
	s.launch(2, "", noteSignal+untilGo, func(o *wire.Order) { o.Start.Hold = 1 })
	s.send(1, preemption)
	s.awaitSignals("preempted\n")
	s.awaitStopped(1)
	s.touch("goj-1")
	<-s.handleOf(1).Done()
	s.restart()
	await.True(t, "the stop in the new agent", func() bool { return s.Jobs()[0].Yielding })
	s.touch("goj-2")
	s.wantEnd(key{2, 1}, model.EndExited, 0, true)
	s.wantEnd(key{1, 1}, model.EndExited, 0, true)
}

// A script that waits for a command inside its job exits with it, which can be before its own shim has the stop.
func TestAJobWhoseCommandWasStoppedFirstHasNotFinishedItsWork(t *testing.T) {
	s := newStopTest(t)
	s.launch(1, "USR1@5m", untilGo, nil)
	s.launch(2, "", "trap 'exit 0' USR1; "+untilGo, func(o *wire.Order) { o.Start.Hold = 1 })
	s.launch(3, "", noteSignal+untilGo, func(o *wire.Order) { o.Start.Hold = 1 })
	s.send(2, preemption)
	s.wantEnd(key{2, 1}, model.EndExited, 0, true)
	s.Acked(wire.OutcomeAck{Job: 2, Lease: 1})
	s.touch("goj-1")
	s.awaitSignals("preempted\n") // the other command gets its time, too
	s.touch("goj-3")
	s.wantEnd(key{1, 1}, model.EndExited, 0, true)
}

func TestALateKillNeverHitsTheNextAttempt(t *testing.T) {
	s := newStopTest(t)
	s.launch(1, "", untilGo, nil)
	s.send(1, preemption)
	s.wantEnd(key{1, 1}, model.EndPreempted, 143, true)
	s.Acked(wire.OutcomeAck{Job: 1, Lease: 1})
	s.launch(1, "", "echo $RC_ATTEMPT > attempt; "+untilGo, func(o *wire.Order) { o.Lease, o.Start.Lease, o.Start.Attempt = 2, 2, 1 })
	late := func() {
		for _, kill := range []model.Kill{preemption, {}} {
			s.send(1, kill)
			withJob := order(wire.OrderKill, 1, 1, "true")
			withJob.Kill = kill
			s.Order(t.Context(), withJob)
		}
	}
	late()
	s.Acked(wire.OutcomeAck{Job: 1, Lease: 1})
	if err := os.RemoveAll(s.dirOf(key{1, 1})); err != nil {
		t.Fatal(err)
	}
	late()
	if jobs := s.Jobs(); jobs[len(jobs)-1].Lease != 2 || jobs[len(jobs)-1].Killing {
		t.Errorf("the agent reports %+v", jobs)
	}
	s.touch("goj-1")
	s.wantEnd(key{1, 2}, model.EndExited, 0, false)
	if got := read(t, s.dir, "attempt"); got != "2\n" {
		t.Errorf("RC_ATTEMPT is %q", got)
	}
}

func TestTheDirectoryOfAStoppedJobStaysForItsNextAttempt(t *testing.T) {
	s := newStopTest(t)
	bundle := serveBundle(s.agent, "[ -e saved ] && exit 5; mkdir saved; touch "+s.dir+"/ready; exec sleep 600", nil)
	s.Order(t.Context(), bundle.order(1, 1))
	s.awaitFile("ready")
	s.send(1, requeue)
	s.wantEnd(key{1, 1}, model.EndRequeued, 143, true)
	s.expireFiles(afterRetention())

	next := bundle.order(1, 2)
	next.Start.Attempt = 1
	s.Order(t.Context(), next)
	s.wantEnd(key{1, 2}, model.EndExited, 5, false)
	s.expireFiles(afterRetention())
	if _, err := os.Stat(s.files.Path(workdir.Job{Number: 1})); err == nil {
		t.Error("the directory stays after the last attempt")
	}
}

func TestTheStopFileIsEmptyAtFirstAndRemovedWithTheLease(t *testing.T) {
	s := newStopTest(t)
	s.launch(1, "", `cat $RC_STOP_FILE > first || exit; echo $RC_STOP_FILE > path; `+untilGo, func(o *wire.Order) { o.Start.Preemptible = true })
	s.touch("goj-1")
	s.wantEnd(key{1, 1}, model.EndExited, 0, false)
	path := strings.TrimSpace(read(t, s.dir, "path"))
	if first := read(t, s.dir, "first"); first != "" || path == "" {
		t.Errorf("file %q has %q", path, first)
	}
	await.True(t, "its removal", func() bool { _, err := os.Stat(filepath.Dir(path)); return err != nil })
}

// followOutput passes the output of a job to take until its stream ends. For lease see wire.StreamOpen.
func (a *agent) followOutput(ctx context.Context, job, lease uint64, take func(relay.Record)) error {
	near, far := net.Pipe()
	var serving sync.WaitGroup
	defer serving.Wait()
	serving.Go(func() { a.streams.Serve(ctx, far, job, 0, wire.StreamOpen{Follow: true, Lease: lease}) })
	_, _, err := relay.Receive(ctx, near, 0, relay.SinkFunc(func(_ context.Context, r relay.Record) error {
		take(r)
		return nil
	}))
	return err
}

func TestAStreamHasTheOutputOfAllAttemptsOnThisHost(t *testing.T) {
	s := newStopTest(t)
	attempt := func(n, outputStart uint64) {
		o := order(wire.OrderStart, 1, n, sh("echo $RC_ATTEMPT")...)
		o.Start.Attempt, o.Start.OutputStart = uint32(n-1), outputStart
		s.Order(t.Context(), o)
		s.awaitOutcome(t, key{1, n})
		s.Acked(wire.OutcomeAck{Job: 1, Lease: n})
	}
	stream := func(lease uint64) (text string) {
		err := s.followOutput(t.Context(), 1, lease, func(record relay.Record) {
			switch r := record.(type) {
			case relay.Data:
				text += string(r.Bytes)
			case relay.Gap:
				text += "gap\n"
			}
		})
		return fmt.Sprint(text, err)
	}
	attempt(1, 0)
	early := make(chan string)
	go func() { early <- stream(3) }()
	attempt(2, 2)
	attempt(3, 4)
	if got := <-early; got != "1\n2\n3\n<nil>" {
		t.Errorf("a stream that was opened before the last attempt has %q", got)
	}
	attempt(4, 5) // the last byte of attempt 3 is not a part of the output
	if got := stream(4); got != "gap\n4\n<nil>" {
		t.Errorf("after a lost attempt: %q", got)
	}
}

func TestAJobWithoutAGraceSignalCanRequestAStopFile(t *testing.T) {
	s := newStopTest(t)
	s.launch(1, "", `test -f "$RC_STOP_FILE" && echo yes > found; `+untilGo, func(o *wire.Order) { o.Start.Env = map[string]string{model.StopFileEnv: ""} })
	s.touch("goj-1")
	s.wantEnd(key{1, 1}, model.EndExited, 0, false)
	if found := read(t, s.dir, "found"); found != "yes\n" {
		t.Errorf("got %q", found)
	}
}
