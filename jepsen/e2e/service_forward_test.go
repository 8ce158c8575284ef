package e2e

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os/exec"
	"strings"
	"testing"
)

// headerServer responds with what it has received, and sets two cookies.
const headerServer = `
import http.server, os
class Handler(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.send_header("Set-Cookie", "own=1")
        self.send_header("Set-Cookie", "rc_token=1")
        self.end_headers()
        names = "Rc-Caller Host Origin Cookie Authorization Rc-Service-Token".split()
        self.wfile.write(" ".join([os.environ["RC_JOB_ID"], self.path] + [str(self.headers[n]) for n in names]).encode())
http.server.ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
`

// localPort is a process of rc forward NAME or rc ui.
type localPort struct {
	URL, Controller, Token string // as it has printed them

	cmd      *exec.Cmd
	messages *bufio.Scanner
}

func startLocalPort(t *testing.T, c *Cluster, token string, args ...string) *localPort {
	t.Helper()
	return startLocalPortWithEnv(t, c, c.Env(token), args...)
}

func startLocalPortWithEnv(t *testing.T, c *Cluster, env []string, args ...string) *localPort {
	t.Helper()
	cmd, _, _ := c.RC(t.Context(), append(args, "-o", "jsonl")...)
	cmd.Env, cmd.Stdout, cmd.Stderr = env, nil, nil
	stdout, outErr := cmd.StdoutPipe()
	stderr, errErr := cmd.StderrPipe()
	if err := errors.Join(outErr, errErr, cmd.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test kills it
	p := &localPort{cmd: cmd, messages: bufio.NewScanner(stderr)}
	if err := json.NewDecoder(stdout).Decode(p); err != nil {
		p.messages.Scan()
		t.Fatalf("rc %s: %v: %s", args, err, p.messages.Text())
	}
	return p
}

// get returns the status, the new cookies and the body of a response. header contains names and values.
func (p *localPort) get(t *testing.T, path string, header ...string) string {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, p.URL+p.Controller+path, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Close = true
	r.Header.Set("Authorization", "Bearer "+p.Token)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(resp.Body)
	if err := errors.Join(err, resp.Body.Close()); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%d %s %s", resp.StatusCode, resp.Header["Set-Cookie"], body)
}

func TestAServiceIsForwardedAcrossItsRestartsAndShownToAgentsAndMetrics(t *testing.T) {
	if _, err := exec.LookPath("python3"); err != nil {
		t.Skip("python3 is not installed")
	}
	t.Parallel()
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	contains := func(what, got string, wants ...string) {
		t.Helper()
		for _, want := range wants {
			if !strings.Contains(got, want) {
				t.Errorf("%s: want %q in\n%s", what, want, got)
			}
		}
	}
	token := func(role, name string) string {
		return strings.TrimSpace(c.MustRC("token", "create", "--role", role, "--name", name, "--secret"))
	}
	c.MustRC("service", "set", "echo", "--share", "bot", "--", "python3", "-c", headerServer)

	caller := startLocalPort(t, c, token("caller", "bot"), "forward", "echo")
	contains("a request", caller.get(t, "/a%2Fb?c=1;d", "Origin", caller.URL, "Cookie", "rc_token=secret; own=1; rc_ui_X=secret", "Rc-Caller", "eve"),
		fmt.Sprintf("200 [own=1] j-1 /a%%2Fb?c=1;d bot %s %s own=1 None None", strings.TrimPrefix(caller.URL, "http://"), caller.URL))
	contains("rc ui", startLocalPort(t, c, AdminToken, "ui").get(t, "/s/echo/"), "404 ")
	refused, _, stderr := c.RC(t.Context(), "forward", "echo")
	refused.Env = c.Env(token("client", "eve"))
	contains("rc forward of another user", fmt.Sprint(refused.Run(), stderr), "exit status 77", "--share")

	a := startAgentAs(t, c, AdminToken)
	a.must("echo  ready", "status", `{}`)
	a.must("/s/echo/", "status", `{"id":"echo"}`)
	a.must("j-1", "output", `{"job":"echo"}`)
	_, metrics, err := c.Get(c.Leader(), "/metrics")
	contains("the metrics", fmt.Sprint(string(metrics), err), `rc_services{state="ready"} 1`, `rc_services{state="failed"} 0`, `rc_service_state{service="echo",state="ready"} 1`)

	owner := startLocalPort(t, c, AdminToken, "forward", "echo")
	c.MustRC("service", "stop", "echo")
	contains("a program", caller.get(t, "/"), "503 ", `"service_unavailable"`)
	contains("the Go client of OpenAI", caller.get(t, "/", "User-Agent", "OpenAI/Go 3"), "503 ", `"code":"service_unavailable"`)
	contains("a browser", caller.get(t, "/", "Accept", "text/html"), "503 ", "This page reloads")
	c.MustRC("service", "start", "echo")
	contains("a request after the restart", caller.get(t, "/"), "200 [own=1] j-2 ")

	c.MustRC("service", "rm", "echo")
	var last string
	for owner.messages.Scan() {
		last = owner.messages.Text()
	}
	contains("the end of rc forward", fmt.Sprint(owner.cmd.Wait(), last), "exit status 3", "was removed")
}
