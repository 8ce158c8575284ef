package e2e

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// followers returns the controllers other than the leader.
func (s *modelServer) followers() []*Node {
	leader := s.Leader()
	return slices.DeleteFunc(slices.Clone(s.Nodes), func(n *Node) bool { return n == leader })
}

func TestTheClientOfOpenAIStreamsFromAService(t *testing.T) {
	client := filepath.Join(t.TempDir(), "openai")
	build := exec.Command("go", "build", "-o", client, ".")
	build.Dir = "testdata/openai"
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build the client: %v\n%s", err, out)
	}
	s := newModelServer(Start(t, bin, Options{Controllers: 3, Devices: 1}))
	s.set("--share", "all")
	token := s.submit("token", "create", "--role", "caller", "--name", "bot", "--secret")
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, []byte(s.MustRC("ca", "show")), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, n := range s.Nodes {
		cmd := exec.CommandContext(t.Context(), client, "one two")
		cmd.Env = []string{"OPENAI_BASE_URL=https://" + n.Addr + "/s/model/v1", "OPENAI_API_KEY=" + token, "SSL_CERT_FILE=" + ca}
		var stderr bytes.Buffer
		cmd.Stderr = &stderr
		stdout, err := cmd.StdoutPipe()
		if err := errors.Join(err, cmd.Start()); err != nil {
			t.Fatal(err)
		}
		// The program continues only after the first part has arrived here.
		out := bufio.NewReader(stdout)
		first, _ := out.ReadString('\n') // Wait has the error
		s.create("streamed")
		rest, err := io.ReadAll(out)
		if err := errors.Join(err, cmd.Wait(), os.Remove(filepath.Join(s.dir, "streamed"))); err != nil {
			t.Fatalf("at %s: %v\n%s", n.ID, err, &stderr)
		}
		if got, want := first+string(rest), "bot None\none\ntwo\n"; got != want {
			t.Errorf("at %s, the client has printed %q, want %q", n.ID, got, want)
		}
	}

	s.MustRC("service", "stop", "model")
	for key, want := range map[string]string{"wrong": "401 unauthorized: the token", token: `503 service_unavailable: service "model"`} {
		cmd := exec.CommandContext(t.Context(), client, "one")
		cmd.Env = []string{"OPENAI_BASE_URL=https://" + s.Nodes[0].Addr + "/s/model/v1", "OPENAI_API_KEY=" + key, "SSL_CERT_FILE=" + ca}
		if out, err := cmd.CombinedOutput(); !strings.Contains(string(out), want) {
			t.Errorf("the client has printed %q, want %q; error %v", out, want, err)
		}
	}
}

func TestAServiceSurvivesItsAgentAndTheLeader(t *testing.T) {
	t.Parallel()
	s := newModelServer(Start(t, bin, Options{Controllers: 3, Devices: 1}))
	s.set()
	first := s.who(s.Leader())
	survives := func(name string, n *Node, fault func()) {
		t.Helper()
		open := s.begin(n, name)
		fault()
		began := time.Now()
		_, cut := open() // until the controller notices the loss, it sends new requests the same way
		if p := s.who(n); p != first {
			t.Errorf("after the kill of the %s, %+v responds, want %+v", name, p, first)
		}
		t.Logf("after the kill of the %s, the next response came in %s", name, time.Since(began).Round(time.Millisecond))
		if cut == nil || s.timesReceived(name) != 1 {
			t.Errorf("the open request has arrived %d times, and ended with %v", s.timesReceived(name), cut)
		}
	}
	survives("agent", s.followers()[0], func() {
		s.Agent.End(syscall.SIGKILL)
		s.Agent.Start(t)
	})
	for round := range 3 {
		leader := s.Leader()
		survives(fmt.Sprint("leader-", round), s.followers()[0], func() { leader.End(syscall.SIGKILL) })
		leader.Start(t)
		s.WaitVoters()
	}

	// The program dies while no agent runs.
	s.killAgent()
	s.kill(first)
	s.Agent.Start(t)
	if p := s.who(s.Leader()); p.job == first.job {
		t.Errorf("%+v responds after its kill", p)
	}
	if state := s.awaitState("ready"); state.FailedStarts != 0 {
		t.Errorf("a job that was ready counts as a failed start: %+v", state)
	}
}

// TestAServiceLeavesASilentHost: the old program keeps running until its agent returns, but gets no request.
func TestAServiceLeavesASilentHost(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 3, Devices: 1})
	s := newModelServer(c)
	s.set()
	c.AddHost("far", 1)
	first := s.who(c.Leader())
	if err := c.Agent.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	c.Timeout = 3 * time.Minute
	var next program
	c.Eventually("a response from the other host", func() (err error) {
		next, err = s.call(s.followers()[0], "/") // a request that was sent to the silent host is cut
		return err
	})
	if old := c.job(first.job); next.job == first.job || old.State != "running" {
		t.Errorf("%+v responds, and the old job is %s", next, old.State)
	}
	if err := c.Agent.Signal(syscall.SIGCONT); err != nil {
		t.Fatal(err)
	}
	c.state(first.job, "killed")
	c.WaitReady(1)
	if p := s.who(c.Leader()); p != next {
		t.Errorf("after the return of the host, %+v responds, want %+v", p, next)
	}
}

func TestAServiceSurvivesTheLossOfItsHost(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	s := newModelServer(c)
	s.set()
	c.AddHost("far", 1)
	first := s.who(c.Leader())
	c.PowerOff(c.Agent)
	began := time.Now()
	if p := s.who(c.Leader()); p.job == first.job {
		t.Errorf("%+v responds from a host without power", p)
	}
	t.Logf("one request has waited %s for the other host", time.Since(began).Round(time.Second))
}

func TestAServiceFinishesItsRequestsBeforeItIsReplacedOrStopped(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	s, n := newModelServer(c), c.Nodes[0]
	s.set()
	c.AddHost("far", 1)
	for _, tt := range []struct {
		name   string
		change func()
	}{
		{"drain", func() { c.MustRC("drain", "box", "--detach") }},
		{"set", func() { s.set("--detach") }},
		{"stop", func() { c.MustRC("service", "stop", "model") }},
	} {
		old := s.who(n)
		open := s.begin(n, tt.name)
		tt.change()
		time.Sleep(time.Second) // for a kill that does not wait
		s.create(tt.name)
		if p, err := open(); p != old || err != nil {
			t.Errorf("%s: the open request got %+v, %v; want %+v", tt.name, p, err, old)
		}
		c.state(old.job, "killed")
	}
	if _, err := s.call(n, "/"); err == nil || !strings.Contains(err.Error(), fmt.Sprint("status ", http.StatusServiceUnavailable)) {
		t.Errorf("a request for the stopped service: %v", err)
	}
}

// TestNoRequestIsCutAtTheTimeLimit: requests follow each other without a pause through two restarts.
func TestNoRequestIsCutAtTheTimeLimit(t *testing.T) {
	t.Parallel()
	s := newModelServer(Start(t, bin, Options{Controllers: 1, Devices: 1}))
	s.set("--max-runtime", "10s")
	for jobs := map[string]bool{}; len(jobs) < 3; {
		jobs[s.who(s.Nodes[0]).job] = true
	}
}

func TestAServiceThatNeverBecomesReadyFails(t *testing.T) {
	t.Parallel()
	s := newModelServer(Start(t, bin, Options{Controllers: 1, Devices: 1}))
	s.MustRC("service", "set", "model", "--detach", "--", "sh", "-c", "echo no such model; exit 3")
	s.Timeout = 2 * time.Minute
	if state := s.awaitState("failed"); state.Job != "j-5" {
		t.Errorf("%+v, want five starts", state)
	}
	s.wantWords([]string{"service", "show", "model"}, "failed", "no such model")
}

func TestARequestWaitsWhileTheProgramLoads(t *testing.T) {
	t.Parallel()
	s := newModelServer(Start(t, bin, Options{Controllers: 1, Devices: 1}))
	s.create("loading") // the program responds to every request with 503
	s.set("--detach")
	loaded := make(chan error, 1)
	go func() {
		time.Sleep(3 * time.Second)
		loaded <- os.Remove(filepath.Join(s.dir, "loading"))
	}()
	s.who(s.Nodes[0])
	if err := <-loaded; err != nil {
		t.Fatal(err)
	}
}
