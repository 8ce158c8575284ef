package serving

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"rcd/agent/tunnel"
	"rcd/internal/testing/await"
	"rcd/model"
)

// server is a program in the process of the test.
type server struct {
	net.Listener
	port                          uint16
	status, connections, requests atomic.Int32
}

func listen(t *testing.T, address string, status int32) *server {
	t.Helper()
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	s := &server{Listener: l, port: uint16(l.Addr().(*net.TCPAddr).Port)}
	s.status.Store(status)
	h := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			s.requests.Add(1)
			if r.URL.Path != "/elsewhere" {
				w.Header().Set("Location", "/elsewhere")
				w.WriteHeader(int(s.status.Load()))
			}
		}),
		ConnState: func(_ net.Conn, state http.ConnState) {
			if state == http.StateNew {
				s.connections.Add(1)
			}
		},
	}
	var serving sync.WaitGroup
	serving.Go(func() { _ = h.Serve(l) })
	t.Cleanup(func() { _ = h.Close(); serving.Wait() })
	return s
}

func watcher(pids ...int) Watcher {
	job := map[int]bool{}
	for _, pid := range pids {
		job[pid] = true
	}
	return Watcher{
		Processes: func() (map[int]bool, error) { return job, nil },
		Started:   time.Now(), Timeout: time.Hour, Ready: func() {}, Log: slog.New(slog.DiscardHandler),
		Monitors: func() bool { return false },
	}
}

// watch runs Watch until the test ends. The channel receives a value each time that the program has become ready.
func watch(t *testing.T, p *Program) <-chan struct{} {
	ready := make(chan struct{}, 10)
	w := watcher(os.Getpid())
	w.Ready = func() { ready <- struct{}{} }
	var watching sync.WaitGroup
	watching.Go(func() {
		if err := p.Watch(t.Context(), w); err != nil {
			t.Error(err)
		}
	})
	t.Cleanup(watching.Wait)
	return ready
}

// refusal returns why the program admits no request now, or "".
func refusal(p *Program) string {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	r, err := p.Admit(ctx, true)
	if err != nil {
		return err.Error()
	}
	r.End()
	return ""
}

func awaitRefusal(t *testing.T, p *Program, text string) {
	t.Helper()
	await.Poll{}.NoError(t, "a refusal with "+text, func() error {
		if got := refusal(p); !strings.Contains(got, text) {
			return errors.New("got: " + got)
		}
		return nil
	})
}

func TestRequestsArriveOnlyAfterTheReadyPathHasReturned2xx(t *testing.T) {
	t.Parallel()
	s, dir := listen(t, "127.0.0.1:0", 503), t.TempDir()
	p := New(dir, model.Serves{Ready: "/health?key=private"}, s.port)
	ready := watch(t, p)
	awaitRefusal(t, p, "GET /health returned status 503")
	s.status.Store(302)
	awaitRefusal(t, p, "status 302")
	if p.Listener() != "" {
		t.Errorf("a loading program has the listener %q", p.Listener())
	}
	s.status.Store(204)
	if _, err := p.Admit(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	<-ready

	// A busy program may not respond to the probe of the next agent.
	s.status.Store(503)
	probes := s.requests.Load()
	next, err := Load(dir)
	if err != nil || next.Listener() != s.Addr().String() || next.Port() != s.port {
		t.Fatalf("loaded %+v, %v", next, err)
	}
	<-watch(t, next)
	if got := refusal(next); got != "" || s.requests.Load() != probes {
		t.Errorf("the next agent has sent %d probes, and refuses with %q", s.requests.Load()-probes, got)
	}
}

func TestTheListenerOfAnotherProcessGetsNoConnection(t *testing.T) {
	t.Parallel()
	s, w := listen(t, "127.0.0.1:0", 200), watcher()
	w.Timeout = 0
	p := New(t.TempDir(), model.Serves{Ready: "/"}, s.port)
	if err := p.Watch(t.Context(), w); err == nil || !strings.Contains(err.Error(), "outside of the job") {
		t.Errorf("Watch returned %v", err)
	}
	if s.connections.Load() > 0 || refusal(p) == "" {
		t.Errorf("%d connections, refusal %q", s.connections.Load(), refusal(p))
	}
}

func TestANewListenerOnThePortMustBecomeReadyItself(t *testing.T) {
	t.Parallel()
	first := listen(t, "127.0.0.1:0", 200)
	p := New(t.TempDir(), model.Serves{Ready: "/"}, first.port)
	ready := watch(t, p)
	<-ready
	r, err := p.Admit(t.Context(), false)
	if err := errors.Join(err, first.Close()); err != nil {
		t.Fatal(err)
	}
	second := listen(t, first.Addr().String(), 503)
	if _, err := r.Dial(t.Context()); !errors.Is(err, tunnel.ErrNoListener) {
		t.Errorf("Dial returned %v", err)
	}
	awaitRefusal(t, p, "status 503")
	second.status.Store(200)
	<-ready
}

func TestAProgramOnAnotherPortIsReported(t *testing.T) {
	t.Parallel()
	listen(t, "127.0.0.1:0", 200)
	w := watcher(os.Getpid())
	w.Timeout = 0
	err := New(t.TempDir(), model.Serves{}, 0).Watch(t.Context(), w) // no socket has the port 0
	if err == nil || !strings.Contains(err.Error(), "{port}") {
		t.Errorf("Watch returned %v", err)
	}
}

// ready returns a program that admits requests, without a socket to connect to.
func ready() *Program {
	p := New("", model.Serves{}, 1)
	p.socket = new(tunnel.Socket)
	return p
}

func admit(t *testing.T, p *Program, probe bool) *Request {
	t.Helper()
	r, err := p.Admit(t.Context(), probe)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestProbesAndSilentStreamsAreNoUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := ready()
		after := func(what string, want time.Duration) {
			t.Helper()
			time.Sleep(time.Minute)
			if got := p.Idle(); got != want {
				t.Errorf("a minute after %s: idle for %s, want %s", what, got, want)
			}
		}
		after("the start", time.Minute)
		probe := admit(t, p, true)
		after("a probe", 2*time.Minute)
		probe.Responding()
		probe.End()
		after("its response", 3*time.Minute)
		stream := admit(t, p, false)
		after("a request without a response", 0)
		stream.Responding()
		after("the start of a stream", time.Minute)
		stream.Used()
		after("more of the stream", time.Minute)
		stream.End()
		after("the cut of a silent stream", 2*time.Minute)
	})
}

func TestAClosedProgramFinishesItsOpenRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := ready()
		slow, stream := admit(t, p, false), admit(t, p, false)
		stream.Responding()
		p.Close()
		if _, err := p.Admit(t.Context(), false); !errors.Is(err, ErrClosed) {
			t.Errorf("Admit returned %v", err)
		}
		var finished atomic.Bool
		go func() { p.AwaitFinished(t.Context(), 10*time.Second); finished.Store(true) }()
		after := func(d time.Duration, what string, want bool) {
			t.Helper()
			time.Sleep(d)
			if finished.Load() != want {
				t.Errorf("%s: finished is %t", what, !want)
			}
		}
		after(time.Minute, "a request has no response", false)
		stream.Used()
		slow.End()
		after(9*time.Second, "a stream is active", false)
		after(2*time.Second, "the stream is silent", true)
	})
}
