package main

import (
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"rcd/cmd/rc/internal/cli/failure"
)

func TestUiServesABrowserAndOtherPrograms(t *testing.T) {
	p := startable(t, "ui", "-o", "jsonl")
	stderr := p.watch(t)
	stdout, err := p.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	var access uiAccess
	if err := json.NewDecoder(stdout).Decode(&access); err != nil {
		t.Fatal(err, stderr())
	}

	// Output continues after a lost connection, as without rc ui.
	program := exec.Command("rc", "run", "-d", "box:gpu0", "--", "out:one", "cut", "out:two")
	program.Env = append(p.Env, "RC_CONTROLLER="+access.Controller, "RC_TOKEN="+access.Token)
	if out, err := program.Output(); err != nil || string(out) != "one\ntwo\n" {
		t.Errorf("rc run printed %q, %v", out, err)
	}
	program = exec.Command("rc", "devices")
	program.Env = append(p.Env, "RC_CONTROLLER="+access.Controller) // with the token of the cluster
	if out, err := program.CombinedOutput(); err == nil {
		t.Errorf("the token of the cluster is valid: %s", out)
	}

	browser := func() *http.Client {
		jar, err := cookiejar.New(nil)
		if err != nil {
			t.Fatal(err)
		}
		return &http.Client{Jar: jar}
	}
	get := func(c *http.Client, address string, want int) string {
		t.Helper()
		resp, err := c.Get(address)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		if err != nil || resp.StatusCode != want {
			t.Errorf("%d %s, %v; want %d", resp.StatusCode, text, err, want)
		}
		return string(text)
	}
	first, second := browser(), browser()
	state := access.Controller + "/v1/state"
	get(first, state, 401)
	get(first, access.Address, 200)
	if text := get(first, state, 200); !strings.Contains(text, "j-41") {
		t.Errorf("state %s", text)
	}
	program = exec.Command("rc", "service", "set", "qwen", "--detach", "-d", "box:gpu0", "--", "serve", "{port}")
	program.Env = p.Env
	if out, err := program.CombinedOutput(); err != nil {
		t.Fatalf("rc service set: %s, %v", out, err)
	}
	if text := get(first, access.Controller+"/services/qwen", 200); !strings.Contains(text, p.controller.URL+"/s/qwen/") {
		t.Errorf("the page of a service lacks its address at the controller: %s", text)
	}
	get(first, access.Address, 200) // reloaded
	get(second, access.Address, 403)
	_, next, _ := strings.Cut(stderr(), "address for another one: ")
	get(second, strings.TrimSpace(next), 200)
	get(second, state, 200)

	at, err := url.Parse(access.Controller)
	if err != nil {
		t.Fatal(err)
	}
	taken := startable(t, "ui", "--port", at.Port())
	if out, err := taken.Output(); err == nil || taken.ProcessState.ExitCode() != failure.ExitUsage {
		t.Errorf("the port is used twice: %s, %v", out, err)
	}
	if err := p.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	if code := p.exit(t); code != failure.ExitInterrupted {
		t.Errorf("exit code %d, stderr %s", code, stderr())
	}
	if conn, err := net.Dial("tcp", at.Host); err == nil {
		conn.Close()
		t.Error("the port is still open")
	}
}
