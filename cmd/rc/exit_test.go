package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rcd/agent/shim"
	"rcd/client"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/model"
	"rcd/wire"
)

const exitCodesPage = "../../docs/reference/exit-codes.md"

// -update writes the table into the page.
func TestReferenceOfExitCodes(t *testing.T) {
	raw, err := os.ReadFile(exitCodesPage)
	if err != nil {
		t.Fatal(err)
	}
	page, want := string(raw), guideExits()+"\n"
	begin := strings.Index(page, "| Exit code | Meaning |")
	end := begin + strings.Index(page[max(begin, 0):], "\n\n") + 1
	if begin < 0 || end <= begin {
		t.Fatal("the page has no table")
	}
	if *update && page[begin:end] != want {
		if err := os.WriteFile(exitCodesPage, []byte(page[:begin]+want+page[end:]), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if got := page[begin:end]; got != want {
		t.Fatalf("the page has\n%s\nwant\n%s", got, want)
	}
}

// This uses the results of a real shim.
func TestExitCodeOfAProgramThatDidNotStart(t *testing.T) {
	dir := t.TempDir()
	plain, missing := filepath.Join(dir, "plain"), filepath.Join(dir, "missing")
	if err := os.WriteFile(plain, []byte("text"), 0o644); err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		command []string
		cwd     string
		want    int
	}{
		"no such program":     {[]string{"no-such-program-here"}, "/", 127},
		"no such path":        {[]string{missing, "arg"}, "/", 127},
		"no such path in cwd": {[]string{"./missing"}, dir, 127},
		"not executable":      {[]string{plain}, "/", 126},
		"a directory":         {[]string{dir}, "/", 126},
		"no such directory":   {[]string{"true"}, missing, 126},
		"named like a cause":  {[]string{"sh"}, "/x: command not found in PATH ", 126},
	} {
		t.Run(name, func(t *testing.T) {
			result := startAndEnd(t, c.command, c.cwd)
			code := int(*result.ExitCode)
			job := &wire.Job{State: "failed", Command: c.command, KillReason: result.Reason, ExitCode: &code, ProgramMissing: result.ProgramMissing}
			if got := failure.JobCode(job); got != c.want {
				t.Fatalf("%q: exit code %d, want %d", result.Reason, got, c.want)
			}
		})
	}
}

// startAndEnd runs a job with a real shim, which is the binary of this test, and returns the
// result.
func startAndEnd(t *testing.T, command []string, cwd string) shim.Result {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), awaitWithin)
	defer cancel()
	h, err := shim.Start(shim.Config{
		Dir: filepath.Join(t.TempDir(), "job"), Exec: self, Log: slog.New(slog.DiscardHandler),
		Spec: shim.Spec{Grace: time.Second, StartJob: wire.StartJob{
			JobRef:  model.JobRef{Job: 7, Lease: 9},
			JobSpec: model.JobSpec{Command: command, Cwd: cwd, Env: map[string]string{"PATH": os.Getenv("PATH")}},
		}},
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = h.Remove() })
	select {
	case <-h.Done():
	case <-ctx.Done():
		t.Fatal("no end")
	}
	result, err := h.Result()
	if err != nil {
		t.Fatal(err)
	}
	return result
}

// An error for programs has a code, one line of text, and a hint only if it helps.
func TestErrorsAsJSON(t *testing.T) {
	node := func(no client.APIError) error { no.Node = "c1"; return &no }
	for _, c := range []struct {
		err        error
		code, hint string
		retry      int64
		request    string
	}{
		{err: fmt.Errorf("copy: %w", client.ErrNotFound), code: wire.CodeNotFound},
		{err: node(client.APIError{Status: 404, Code: wire.CodeNotFound}), code: wire.CodeNotFound},
		{err: &client.APIError{Status: 404, Code: wire.CodeNotFound}, code: wire.CodeNotFound},
		// The queue is full.
		{err: node(client.APIError{Status: 429, Code: "queue_full", RetryAfter: time.Second, RequestID: "r"}), code: "queue_full", retry: 1, request: "r"},
		{err: &client.OutageError{RequestID: "r", Unknown: true}, code: wire.CodeOutcomeUnknown, hint: "The request may have taken effect. Check before you retry, or retry with the same request ID r.", request: "r"},
	} {
		f := failure.Of(c.err)
		if f.Code != c.code || f.Hint.String() != c.hint || f.RetryAfter != c.retry || f.RequestID != c.request || strings.Contains(f.Message.String(), "\n") {
			t.Errorf("%v: %+v", c.err, f)
		}
	}
}

// JSON would change the argument, so that rc would copy or remove another file.
func TestArgumentThatIsNotUTF8IsRejected(t *testing.T) {
	for _, words := range [][]string{
		{"cp", "a\xff", "box:gpu0:b"}, {"cp", "a", "box:gpu0:\xff"}, {"run", "-d", "box:gpu0", "--", "rm", "\xff"},
		{"exec", "j-1", "--env", "A=\xff", "--", "true"}, {"logs", "-o", "json", "\xff"},
	} {
		cmd := exec.Command("rc", words...)
		var stderr bytes.Buffer
		cmd.Stderr = &stderr
		cmd.Env = append(os.Environ(), "RC_CONTROLLER=http://127.0.0.1:1") // no request is sent
		err := cmd.Run()
		if cmd.ProcessState.ExitCode() != failure.ExitUsage || !strings.Contains(stderr.String(), `\xff`) || !strings.Contains(stderr.String(), "is not UTF-8") {
			t.Errorf("%q: %v: %s", words, err, stderr.String())
		}
	}
}

// Error messages can contain names from other users.
func TestMessagesContainNoControlCharacters(t *testing.T) {
	for _, words := range [][]string{
		{"cp", "a\x1b[31m\u202e\n", "box:gpu0:b"}, {"context", "use", "\x1b[31m\u202e"}, {"run", "-d", "\x1b[31m\u202e", "--timeout", "\x1b[31m"},
	} {
		cmd := exec.Command("rc", words...)
		cmd.Env = append(os.Environ(), "RC_CONTROLLER=http://127.0.0.1:1")
		out, err := cmd.CombinedOutput()
		if err == nil || strings.ContainsFunc(strings.TrimSuffix(string(out), "\n"), drives) || !strings.Contains(string(out), `x1b[31m`) {
			t.Errorf("%q: %v: %q", words, err, out)
		}
	}
}

// Inside another message, the error is one line.
func TestOutageErrorHasOneLineForEachController(t *testing.T) {
	var out bytes.Buffer
	a := &app{stderr: &out}
	err := fmt.Errorf("look: %w", &client.OutageError{Waited: 30 * time.Second, Failures: []client.Failure{
		{Address: "http://a:8080", Err: errors.New("refused")}, {Address: "http://b:8080\x1b", Err: errors.New("silent")}}})
	if code := a.fail(err); code != failure.ExitUnreachable || !strings.HasPrefix(out.String(), "rc: unreachable: no controller responded within 30s\n  http://a:8080: refused\n  http://b:8080\\x1b: silent\nCheck ") {
		t.Errorf("exit code %d: %q", code, out.String())
	}
	if line := failure.Text(err); strings.Contains(line, "\n") || !strings.Contains(line, "(http://a:8080: refused; ") || !strings.Contains(line, "). Check ") {
		t.Errorf("%q", line)
	}
}
