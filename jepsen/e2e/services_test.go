package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/wire"
)

// modelServer is the service "model", which runs testdata/server.py.
type modelServer struct {
	*Cluster
	dir   string // with the files that control it
	token string // of the caller
}

// newModelServer prepares the service without setting it.
func newModelServer(c *Cluster) *modelServer {
	c.t.Helper()
	if _, err := exec.LookPath("python3"); err != nil {
		c.t.Skip("python3 is not installed")
	}
	s := &modelServer{c, c.SharedDir(), AdminToken}
	text, err := os.ReadFile("testdata/server.py")
	if err := errors.Join(err, os.WriteFile(filepath.Join(s.dir, "server.py"), text, 0o644)); err != nil {
		c.t.Fatal(err)
	}
	return s
}

func (s *modelServer) set(flags ...string) {
	s.t.Helper()
	args := append([]string{"service", "set", "model", "--ready", "/health"}, flags...)
	s.MustRC(append(args, "--", "python3", filepath.Join(s.dir, "server.py"), "{port}", s.dir)...)
}

func (s *modelServer) create(name string) {
	s.t.Helper()
	if err := os.WriteFile(filepath.Join(s.dir, name), nil, 0o644); err != nil {
		s.t.Fatal(err)
	}
}

// timesReceived returns how many requests for /wait/NAME the programs have received.
func (s *modelServer) timesReceived(name string) int {
	text, _ := os.ReadFile(filepath.Join(s.dir, name+".arrived")) // missing before the first one
	return strings.Count(string(text), "\n")
}

// awaitState waits until the service has a state.
func (s *modelServer) awaitState(want string) (service wire.Service) {
	s.t.Helper()
	s.Eventually("a service that is "+want, func() error {
		service = wire.Service{}
		if err := s.read(s.Leader(), "/v1/services/model", &service); err != nil || service.State != want {
			return fmt.Errorf("%+v, error %v", service, err)
		}
		return nil
	})
	return service
}

// program identifies the process that has responded.
type program struct {
	job string
	pid int
}

// open sends one request on a new connection, on which the client never repeats it.
func (s *modelServer) open(n *Node, path string) (*http.Response, error) {
	request, err := http.NewRequestWithContext(s.t.Context(), http.MethodGet, n.URL+"/s/model"+path, nil)
	if err != nil {
		return nil, err
	}
	request.Header.Set("Authorization", "Bearer "+s.token)
	return (&http.Client{Timeout: 3 * time.Minute, Transport: &http.Transport{DisableKeepAlives: true}}).Do(request)
}

func (s *modelServer) call(n *Node, path string) (p program, err error) {
	response, err := s.open(n, path)
	if err != nil {
		return p, err
	}
	body, err := io.ReadAll(response.Body)
	if err := errors.Join(err, response.Body.Close()); err != nil || response.StatusCode != http.StatusOK {
		return p, fmt.Errorf("status %d: %s, error %v", response.StatusCode, body, err)
	}
	_, err = fmt.Sscan(string(body), &p.job, &p.pid)
	return p, err
}

// killAgent kills the only agent, and waits until the leader detects the disconnect. Until then, the
// leader may forward a request on the dead connection, which fails with request_cut.
func (s *modelServer) killAgent() {
	s.t.Helper()
	s.Agent.End(syscall.SIGKILL)
	s.Eventually("the end of the agent's session", func() error {
		var status wire.RaftStatus
		if err := s.read(s.Leader(), "/v1/raft/status", &status); err != nil || status.Attached == 0 {
			return err
		}
		return errors.New("the agent is still attached")
	})
}

// who returns the program that responds to one request, which must succeed.
func (s *modelServer) who(n *Node) program {
	s.t.Helper()
	p, err := s.call(n, "/")
	if err != nil {
		s.t.Fatalf("request to %s: %v", n.ID, err)
	}
	return p
}

// begin sends a request to which the program responds once the file name exists. It returns when the program has
// the request. The result waits for the response.
func (s *modelServer) begin(n *Node, name string) func() (program, error) {
	s.t.Helper()
	var p program
	ended := make(chan error, 1)
	go func() {
		var err error
		p, err = s.call(n, "/wait/"+name)
		ended <- err
	}()
	s.Eventually("arrival of a request", func() error {
		if s.timesReceived(name) == 0 {
			return errors.New("not yet")
		}
		return nil
	})
	return func() (program, error) {
		err := <-ended
		return p, err
	}
}

// kill kills a program, and returns when it has closed its sockets.
func (s *modelServer) kill(p program) {
	s.t.Helper()
	if err := syscall.Kill(p.pid, syscall.SIGKILL); err != nil {
		s.t.Fatal(err)
	}
	s.gone(fmt.Sprint(p.pid))
}

func TestAServiceSleepsForAQueuedJobAndWakesForARequest(t *testing.T) {
	t.Parallel()
	s := newModelServer(Start(t, bin, Options{Controllers: 1, Devices: 1}))
	s.MustRC("settings", "holdoff_ms", "10s")
	n := s.Nodes[0]
	s.set("--yield-after", "1s")
	first := s.who(n)

	// Neither a silent stream nor probes keep it awake.
	silent, err := s.open(n, "/silent")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = silent.Body.Close() }()
	slow := s.begin(n, "slow")
	queued := s.submit("run", "--detach", "--", "sh", "-c", "until [ -e "+s.dir+"/done ]; do sleep 0.05; done")
	time.Sleep(5 * time.Second) // two heartbeats, which must report the open request as a use
	if state := s.awaitState("ready"); state.Job != first.job {
		t.Errorf("during a request: %+v", state)
	}
	s.create("slow")
	if p, err := slow(); p != first || err != nil {
		t.Errorf("the slow request: %+v, %v", p, err)
	}
	ctx, stopProbes := context.WithCancel(t.Context())
	probed := make(chan struct{})
	go func() {
		defer close(probed)
		for ctx.Err() == nil {
			_, _ = s.call(n, "/health") // fails while it sleeps
			time.Sleep(100 * time.Millisecond)
		}
	}()
	s.state(queued, "running")
	stopProbes()
	if _, err := io.ReadAll(silent.Body); err == nil {
		t.Error("a stream that was cut has ended without an error")
	}

	woken := make(chan error, 1)
	go func() {
		p, err := s.call(n, "/")
		if err == nil && p.job == first.job {
			err = errors.New("the old job has responded")
		}
		woken <- err
	}()
	s.awaitState("starting")
	s.create("done")
	if err := <-woken; err != nil {
		t.Errorf("the request that waited for the devices: %v", err)
	}
	<-probed
	s.state(queued, "succeeded")

	// Without requests, it sleeps beyond the end of the other job.
	s.MustRC("run", "-n", "--", "true")
	asleep := s.awaitState("sleeping")
	if p := s.who(n); p.job == asleep.Job {
		t.Errorf("%+v responds after it has gone to sleep", p)
	}
}

func TestAServiceSurvivesItsProgram(t *testing.T) {
	t.Parallel()
	s := newModelServer(Start(t, bin, Options{Controllers: 1, Devices: 1}))
	n := s.Nodes[0]
	s.set()
	first := s.who(n)
	open := s.begin(n, "cut")
	s.kill(first)
	if p, err := open(); err == nil {
		t.Errorf("%+v has responded to the request of a killed program", p)
	}
	if next := s.who(n); next.job == first.job || s.timesReceived("cut") != 1 {
		t.Errorf("after the kill of %+v: %+v, and the cut request has arrived %d times", first, next, s.timesReceived("cut"))
	}
}
