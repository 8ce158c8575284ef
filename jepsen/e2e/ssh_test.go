package e2e

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"rcd/jepsen/addr"
	"rcd/model"
	"rcd/wire"
)

// serveHTTP is an argument with which the test binary runs respondWithPID, in a job or outside.
const serveHTTP = "serve-http"

// respondWithPID serves HTTP on an address. Each response is the PID.
func respondWithPID(address string) error {
	if os.Getenv(setsTitle) != "" {
		if err := eraseEnvironment(); err != nil {
			return err
		}
	}
	return http.ListenAndServe(address, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, os.Getpid()) }))
}

// server returns the command of an HTTP server on a free port, and the port.
func server(t *testing.T) (command []string, port string) {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	address := addr.Local(t, 1)[0]
	_, port, _ = net.SplitHostPort(address)
	return []string{self, serveHTTP, address}, port
}

// fetch returns the response of a server.
func fetch(url string) (string, error) {
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 20 * time.Second}
	r, err := client.Get(url)
	if err != nil {
		return "", err
	}
	defer r.Body.Close()
	text, err := io.ReadAll(r.Body)
	return string(text), err
}

func (c *Cluster) fetches(url, want string) {
	c.t.Helper()
	c.Eventually("response of "+url, func() error {
		text, err := fetch(url)
		if err == nil && want != "" && text != want {
			err = fmt.Errorf("it is from %s, want %s", text, want)
		}
		return err
	})
}

// gone waits until processes have ended.
func (c *Cluster) gone(pids ...string) {
	c.t.Helper()
	for _, text := range pids {
		pid, err := strconv.Atoi(strings.TrimSpace(text))
		if err != nil {
			c.t.Fatalf("%q is not a PID", text)
		}
		c.Eventually("end of process "+text, func() error {
			if err := syscall.Kill(pid, 0); !errors.Is(err, syscall.ESRCH) {
				return fmt.Errorf("it is running (%v)", err)
			}
			return nil
		})
	}
}

// sshClient runs the programs of OpenSSH with the configuration that rc ssh --config has written.
type sshClient struct {
	*Cluster
	ctx context.Context
}

func (c sshClient) command(program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(c.ctx, program, append([]string{"-F", filepath.Join(c.Dir, ".ssh", "config")}, args...)...)
	cmd.Env = c.Env(AdminToken)
	return cmd
}

func (c sshClient) must(program string, args ...string) string {
	c.t.Helper()
	out, err := c.command(program, args...).CombinedOutput()
	if err != nil {
		c.t.Fatalf("%s %q: %v\n%s", program, args, err, out)
	}
	return string(out)
}

func needSSH(t *testing.T) {
	t.Helper()
	for _, program := range []string{"ssh", "scp", "/usr/sbin/sshd"} {
		if _, err := exec.LookPath(program); err != nil {
			t.Skipf("%v: install the packages openssh-client and openssh-server to run this test", err)
		}
	}
}

// sshServers returns the jobs that are SSH servers, newest first.
func (c *Cluster) sshServers() (ids []string) {
	c.t.Helper()
	var list wire.JobList
	if err := c.read(c.Nodes[0], "/v1/jobs?limit=100", &list); err != nil {
		c.t.Fatal(err)
	}
	for _, job := range list.Jobs {
		if slices.Equal(job.Command, model.SSHCommand) {
			ids = append(ids, job.ID)
		}
	}
	return ids
}

func TestSSHSurvivesTheLeaderAndEndsWithTheHold(t *testing.T) {
	t.Parallel()
	needSSH(t)
	c := Start(t, bin, Options{Controllers: 3, Devices: 1})
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Minute)
	defer cancel()
	hold := c.submit("hold", "box:gpu0", "--ttl", "1h", "--reason", "test", "--detach")
	c.MustRC("wait", hold, "--for", "scheduled", "--timeout", "1m")
	c.MustRC("ssh", "--config")
	s, host := sshClient{c, ctx}, "rc-"+hold

	// Another SSH server starts after the end of the first one.
	if out := s.must("ssh", host, "echo begun"); out != "begun\n" {
		t.Errorf("the first SSH server: %q", out)
	}
	first := c.sshServers()
	if len(first) != 1 {
		t.Fatalf("the SSH servers are %q", first)
	}
	c.MustRC("kill", first[0])

	// A session has the environment of the hold.
	session := s.command("ssh", host, `echo $RC_HOLD_ID $RC_DEVICE $$; while read line; do echo "got $line"; done`)
	in, err := session.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	pipe, err := session.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	var sessionErrors strings.Builder
	session.Stderr = &sessionErrors
	if err := session.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(pipe)
	if !lines.Scan() || !strings.HasPrefix(lines.Text(), hold+" box:gpu0 ") {
		t.Fatalf("the session has printed %q, %s", lines.Text(), &sessionErrors)
	}
	shell := strings.Fields(lines.Text())[2]
	echo := func(text string) {
		t.Helper()
		if _, err := fmt.Fprintln(in, text); err != nil || !lines.Scan() || lines.Text() != "got "+text {
			t.Fatalf("the session has printed %q for %q (%v), %s", lines.Text(), text, err, &sessionErrors)
		}
	}
	echo("one")

	// A background process continues after the end of its session.
	command, port := server(t)
	background := strings.TrimSpace(s.must("ssh", host, "nohup "+strings.Join(command, " ")+" >/dev/null 2>&1 & echo $!"))

	// By the name of the device, there is the same SSH server. It forwards a port.
	local := addr.Local(t, 1)[0]
	tunnel := s.command("ssh", "-N", "-L", local+":127.0.0.1:"+port, "rc-box.gpu0")
	if err := tunnel.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- tunnel.Wait() }()
	c.fetches("http://"+local, background)
	if jobs := c.sshServers(); len(jobs) != 2 || jobs[1] != first[0] {
		t.Errorf("the SSH servers are %q, and the first one was %q", jobs, first)
	}

	// The leader is killed while a file is copied.
	data, there, back := filepath.Join(t.TempDir(), "data"), filepath.Join(c.Agent.TempDir(t), "data"), filepath.Join(t.TempDir(), "data")
	want := bulk(t, data, copySize())
	scp := s.command("scp", "-q", data, host+":"+there)
	if err := scp.Start(); err != nil {
		t.Fatal(err)
	}
	c.Eventually("a part of the file", func() error {
		info, err := os.Stat(c.Agent.Path(there))
		if err == nil && info.Size() == 0 {
			err = errors.New("it is empty")
		}
		return err
	})
	dead := c.Leader()
	dead.End(syscall.SIGKILL)
	echo("two")
	if err := scp.Wait(); err != nil || sumOf(t, c.Agent.Path(there)) != want {
		t.Errorf("scp to the host: %v", err)
	}
	if s.must("scp", "-q", host+":"+there, back); sumOf(t, back) != want {
		t.Error("scp from the host has changed the file")
	}
	c.fetches("http://"+local, background)
	dead.Start(t)
	c.WaitVoters()
	echo("three")

	// Everything ends with the hold.
	begun := time.Now()
	c.MustRC("release", hold)
	c.gone(shell, background)
	t.Logf("the processes have ended %v after the request to release the hold", time.Since(begun).Round(time.Millisecond))
	for what, end := range map[string]func() error{"session": session.Wait, "forwarded port": func() error { return <-ended }} {
		if end() == nil {
			t.Errorf("the %s has ended without an error", what)
		}
	}
	if out, err := s.command("ssh", host, "true").CombinedOutput(); err == nil || !strings.Contains(string(out), hold+" has ended") {
		t.Errorf("after the end of the hold: %v, %s", err, out)
	}
	if out := c.MustRC("run", "-d", "box:gpu0", "--timeout", "1m", "--", "echo", "free"); out != "free\n" {
		t.Errorf("the device after it: %q", out)
	}
}

func TestForwardReachesOnlyPortsOfTheJob(t *testing.T) {
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	ctx, cancel := context.WithTimeout(context.Background(), 3*time.Minute)
	defer cancel()
	inside, port := server(t)
	outside, otherPort := server(t)
	other := exec.CommandContext(ctx, outside[0], outside[1:]...)
	if err := other.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = other.Process.Kill(); _ = other.Wait() }()
	c.fetches("http://127.0.0.1:"+otherPort, strconv.Itoa(other.Process.Pid))

	hold := c.submit("hold", "box:gpu0", "--ttl", "1h", "--reason", "test", "--detach")
	c.MustRC("wait", hold, "--for", "scheduled", "--timeout", "1m")
	addresses := addr.Local(t, 2)
	local := func(i int) string { _, port, _ := net.SplitHostPort(addresses[i]); return port }
	forward := c.start("forward", hold, local(0)+":"+port, local(1)+":"+otherPort)
	forward.prints("nothing listens on port " + port + " of hold " + hold + " yet")
	forward.prints("until Ctrl-C")
	if _, err := fetch("http://" + addresses[1]); err == nil {
		t.Error("rc forward has connected to a process outside")
	}
	forward.prints("port " + otherPort + " belongs to a process outside")

	// The server can start later, and again.
	for range 2 {
		job := c.submit(append([]string{"run", "--in", hold, "--detach", "--"}, inside...)...)
		c.fetches("http://"+addresses[0], "")
		pid, err := fetch("http://" + addresses[0])
		if err != nil {
			t.Fatal(err)
		}
		c.MustRC("kill", job)
		c.state(job, "killed")
		c.gone(pid)
		if _, err := fetch("http://" + addresses[0]); err == nil {
			t.Error("there is a response after the end of the server")
		}
	}
	c.MustRC("release", hold)
	forward.exits(0, "hold "+hold+" has ended: ")
}
