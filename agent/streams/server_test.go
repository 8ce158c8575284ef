package streams

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"rcd/agent/shim"
	"rcd/model"
	"rcd/relay"
	"rcd/wire"
)

// fakeHost is an agent with one job, which has no shim.
type fakeHost struct {
	// latest is the job until changed is closed, and next from then on.
	latest, next Attempt
	changed      chan struct{}
	leaderFrom   time.Time // there is no leader before
	supervises   func() bool
}

func newServer(t *testing.T) (*Server, *fakeHost) {
	h := &fakeHost{changed: make(chan struct{}), supervises: func() bool { return true }}
	return New(t.Context(), h, slog.New(slog.DiscardHandler)), h
}

func (h *fakeHost) Latest(uint64) (Attempt, <-chan struct{}, error) {
	select {
	case <-h.changed:
		return h.next, nil, nil
	default:
		return h.latest, h.changed, nil
	}
}

func (*fakeHost) Leases(uint64) []uint64                       { return []uint64{1} }
func (*fakeHost) OpenEnded(_, _ uint64) (*shim.Handle, func()) { return nil, nil }
func (*fakeHost) Disturbed(*shim.Handle) bool                  { return false }
func (h *fakeHost) Supervises(uint64) bool                     { return h.supervises() }

func (h *fakeHost) LeaderSilence() time.Duration {
	if time.Now().After(h.leaderFrom) {
		return 0
	}
	return time.Hour
}

// fakeProcess runs for three hours, and has a detach timeout of one minute.
type fakeProcess struct {
	spec       shim.Spec
	done       chan struct{}
	started    time.Time
	inputEnded time.Duration // since started; 0: never
}

func newProcess(stdio model.Stdio) *fakeProcess {
	p := &fakeProcess{done: make(chan struct{}), started: time.Now()}
	p.spec.Stdio, p.spec.Env = stdio, map[string]string{model.DetachTimeoutEnv: "1m"}
	time.AfterFunc(3*time.Hour, func() { close(p.done) })
	return p
}

func (p *fakeProcess) Spec() shim.Spec       { return p.spec }
func (p *fakeProcess) Done() <-chan struct{} { return p.done }

func (p *fakeProcess) EndInput(context.Context) error {
	p.inputEnded = time.Since(p.started)
	return nil
}

// read returns the reason with which a stream of job 1 ends, or the code of its refusal.
func read(t *testing.T, srv *Server, open wire.StreamOpen) string {
	t.Helper()
	near, far := net.Pipe()
	var serving sync.WaitGroup
	defer serving.Wait()
	serving.Go(func() { srv.Serve(t.Context(), far, 1, 0, open) })
	_, end, err := relay.Receive(t.Context(), near, 0, relay.SinkFunc(func(context.Context, relay.Record) error { return nil }))
	if refusal, ok := errors.AsType[*wire.StreamError](err); ok {
		return refusal.Code
	}
	if err != nil {
		t.Error(err)
	}
	return end.Reason
}

func TestAStreamWithoutOutputEndsWithTheReason(t *testing.T) {
	const failsAfter = 2 * appearTimeout
	follow, waiting := wire.StreamOpen{Follow: true}, Attempt{Known: true, Lease: 1}
	neverRan := Attempt{Known: true, Lease: 1, Outcome: &model.Outcome{End: model.EndStartFailed, OutputKnown: true}}
	for name, c := range map[string]struct {
		latest Attempt
		open   wire.StreamOpen
		want   string
		after  time.Duration
	}{
		"unknown":                {Attempt{}, wire.StreamOpen{}, reasonOutputGone, 0},
		"never ordered":          {Attempt{}, follow, reasonOutputGone, appearTimeout},
		"waiting":                {waiting, wire.StreamOpen{}, reasonNotStarted, 0},
		"followed while waiting": {waiting, follow, reasonNeverOutput, failsAfter},
		"lost record":            {Attempt{Known: true, Outcome: &model.Outcome{}}, follow, reasonOutputGone, 0},
		"later lease":            {neverRan, wire.StreamOpen{Follow: true, Lease: 2}, reasonOutputGone, appearTimeout},
		"deleted attempt":        {waiting, wire.StreamOpen{Attempt: 1}, wire.CodeNotFound, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			srv, h := newServer(t)
			h.latest, h.next = c.latest, neverRan
			time.AfterFunc(failsAfter, func() { close(h.changed) })
			begun := time.Now()
			if got := read(t, srv, c.open); got != c.want || time.Since(begun) != c.after {
				t.Errorf("%s: %q after %v, want %q after %v", name, got, time.Since(begun), c.want, c.after)
			}
		})
	}
}

func TestTheInputIsFreeOnceItsWriterWasReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv, _ := newServer(t)
		open := wire.StreamOpen{Attach: true, TakeOver: true, IfFree: true}
		endInput, detach, _ := srv.attach(1, open)
		defer detach()
		if got := read(t, srv, open); got != wire.CodeInputInUse {
			t.Errorf("beside a writer: %q, want a refusal", got)
		}
		endInput()
		if got := read(t, srv, open); got != reasonOutputGone {
			t.Errorf("without a writer: %q, want the end of the output", got)
		}
	})
}

func TestTimeoutsCountOnlyTimeWithALeaderAndWithoutAClient(t *testing.T) {
	writer := &wire.StreamOpen{TakeOver: true}
	const soon, later = time.Minute, time.Hour + time.Minute
	for name, c := range map[string]struct {
		stdio              model.Stdio
		client             *wire.StreamOpen // attached for the first hour
		outage             time.Duration
		inputEnded, killed time.Duration // 0: never
	}{
		"logs":             {model.StdioLogs, nil, 0, 0, 0},
		"stdin":            {model.StdioStdin, nil, 0, soon, 0},
		"stdin, writer":    {model.StdioStdin, writer, 0, later, 0},
		"stdin, outage":    {model.StdioStdin, nil, time.Hour, later, 0},
		"pipe":             {model.StdioPipe, nil, 0, 0, soon},
		"pipe, reader":     {model.StdioPipe, &wire.StreamOpen{}, 0, 0, later},
		"pipe, writer":     {model.StdioPipe, writer, 0, later, later},
		"terminal, outage": {model.StdioTTY, nil, time.Hour, 0, later},
	} {
		synctest.Test(t, func(t *testing.T) {
			srv, h := newServer(t)
			srv.StdinTimeout, h.leaderFrom = time.Minute, time.Now().Add(c.outage)
			p := newProcess(c.stdio)
			if c.client != nil {
				_, detach, _ := srv.attach(1, *c.client)
				time.AfterFunc(time.Hour, detach)
			}
			var killed time.Duration
			var watching sync.WaitGroup
			watching.Go(func() { srv.EndStdin(1, p) })
			srv.KillUnattended(1, p, func(model.Kill) { killed = time.Since(p.started) })
			watching.Wait()
			const step = 10 * time.Second // EndStdin polls
			if p.inputEnded.Round(step) != c.inputEnded || killed != c.killed {
				t.Errorf("%s: stdin closed after %v, killed after %v; want %v, %v", name, p.inputEnded, killed, c.inputEnded, c.killed)
			}
		})
	}
}

// isLocked reports whether a client would have to wait before it attaches.
func isLocked(srv *Server) bool {
	if !srv.mu.TryLock() {
		return true
	}
	srv.mu.Unlock()
	return false
}

func TestNoClientAttachesBetweenTheTimeoutAndTheKill(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		srv, _ := newServer(t)
		locked := false
		srv.KillUnattended(1, newProcess(model.StdioTTY), func(model.Kill) { locked = isLocked(srv) })
		if !locked {
			t.Error("the job was not killed under the lock")
		}
	})
}

func TestNothingRemainsOfAnEndedJobAfterItsLastClient(t *testing.T) {
	for _, clientFirst := range []bool{false, true} {
		srv, h := newServer(t)
		h.supervises = func() bool {
			if !isLocked(srv) {
				t.Error("the job can end and be pruned between this check and the detach")
			}
			return clientFirst
		}
		_, detach, _ := srv.attach(1, wire.StreamOpen{})
		steps := []func(){func() { srv.Prune(1) }, detach}
		if clientFirst {
			slices.Reverse(steps)
		}
		for i, step := range steps {
			step()
			if want := 1 - i; len(srv.attachments) != want {
				t.Errorf("client first %v, step %d: %d jobs, want %d", clientFirst, i, len(srv.attachments), want)
			}
		}
	}
}

func TestTheDetachTimeoutIsTheJobsOwnOrTheDefault(t *testing.T) {
	for _, tt := range []struct {
		stdio model.Stdio
		text  string
		want  time.Duration
	}{
		{model.StdioTTY, "", model.DefaultDetachTimeout},
		{model.StdioTTY, "90m", 90 * time.Minute},
		{model.StdioTTY, "0", 0},
		{model.StdioPipe, "", model.DefaultDetachTimeout},
		{model.StdioPipe, "90m", 90 * time.Minute},
		{model.StdioLogs, "90m", 0},
	} {
		if got := detachTimeout(model.JobSpec{Stdio: tt.stdio, Env: map[string]string{model.DetachTimeoutEnv: tt.text}}); got != tt.want {
			t.Errorf("stdio %v, %q: %v, want %v", tt.stdio, tt.text, got, tt.want)
		}
	}
}
