package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/testing/await"
	"rcd/jepsen/e2e"
	"rcd/wire"
)

// interrupt sends SIGINT and checks the exit code and the message.
func (p *process) interrupt(t *testing.T, says string) {
	t.Helper()
	if err := p.Process.Signal(syscall.SIGINT); err != nil {
		t.Fatal(err)
	}
	if code := p.exit(t); code != failure.ExitInterrupted || !strings.Contains(p.stderr.String(), says) {
		t.Fatalf("exit code %d, stderr %swant in it: %s", code, &p.stderr, says)
	}
}

// rc has not received the ID of the job, so it must find the job and stop it.
func TestInterruptDuringSubmitStopsTheJob(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		args []string
		says string
	}{
		"run, queued":   {[]string{"run", "-d", "box:gpu0", "--", "mute", "queue:0"}, "rc: cancelled job j-1; it had not started"},
		"run, placed":   {[]string{"run", "-d", "box:gpu0", "--", "mute", "hang"}, "rc: job j-1: killed"},
		"run, detached": {[]string{"run", "-d", "box:gpu0", "--detach", "--", "mute", "hang"}, "rc: job j-1: killed"},
		"run, slow":     {[]string{"run", "-d", "box:gpu0", "--", "mute", "slow:1000", "hang"}, "rc: stopping job j-1; wait for it: rc wait j-1"},
		"run, ended":    {[]string{"run", "-d", "box:gpu0", "--", "mute", "never:killed:cancelled"}, "rc: cancelled job j-1; it had not started"},
		"hold, queued":  {[]string{"hold", "box:gpu0", "--ttl", "1h", "--reason", "mute queue:0"}, "rc: cancelled hold j-1; it had not started"},
		"hold, placed":  {[]string{"hold", "box:gpu0", "--ttl", "1h", "--reason", "mute"}, "rc: hold j-1: killed"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := startable(t, tc.args...)
			if err := p.Start(); err != nil {
				t.Fatal(err)
			}
			p.awaits(t, &p.controller.muted)
			p.interrupt(t, tc.says)
			p.controller.mu.Lock()
			defer p.controller.mu.Unlock()
			if n := len(p.controller.jobs); n != 1 {
				t.Fatalf("%d jobs", n)
			}
		})
	}
}

// timeout(1) sends its signal twice. Here the second one arrives while rc cancels the job.
func TestRepeatedSignalDoesNotAbortTheCancellation(t *testing.T) {
	t.Parallel()
	for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP} {
		t.Run(sig.String(), func(t *testing.T) {
			t.Parallel()
			p := startable(t, "run", "-d", "box:gpu0", "--", "queue:0", "numb")
			said := p.watch(t)
			if err := p.Start(); err != nil {
				t.Fatal(err)
			}
			awaitText(t, said, "queued")
			first := p.Process.Signal(sig)
			p.awaits(t, &p.controller.muted)
			if err := errors.Join(first, p.Process.Signal(sig)); err != nil {
				t.Fatal(err)
			}
			p.controller.CloseClientConnections() // rc repeats its request
			if code := p.exit(t); code != failure.ExitInterrupted || !strings.Contains(said(), "job j-1") {
				t.Errorf("exit code %d, stderr %s", code, said())
			}
		})
	}
}

// noticed waits until rc has reported an outage, 3 s after its start.
func (p *process) noticed(t *testing.T, said func() string) {
	t.Helper()
	awaitText(t, said, "no controller responds")
}

// awaitText waits until what rc has written to stderr contains a text.
func awaitText(t *testing.T, said func() string, text string) {
	t.Helper()
	if !(await.Poll{}).Until(func() bool { return strings.Contains(said(), text) }) {
		t.Fatalf("no %q in stderr: %s", text, said())
	}
}

func TestInterruptWithoutControllersSubmitsNothing(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{
		{"run", "-d", "box:gpu0", "--", "true"},
		{"hold", "box:gpu0", "--ttl", "1h", "--reason", "test"},
	} {
		p := startable(t, args...)
		said := p.watch(t)
		p.controller.Close()
		if err := p.Start(); err != nil {
			t.Fatal(err)
		}
		p.noticed(t, said)
		if err := p.Process.Signal(syscall.SIGINT); err != nil {
			t.Fatal(err)
		}
		if code := p.exit(t); code != failure.ExitInterrupted || !strings.Contains(said(), "rc: interrupted; nothing was submitted\n") {
			t.Fatalf("rc %s: exit code %d, stderr %s", args[0], code, said())
		}
	}
}

// The user must know that the hold continues if rc cannot release it.
func TestInterruptOfAHoldWithoutControllers(t *testing.T) {
	t.Parallel()
	p := startable(t, "hold", "box:gpu0", "--ttl", "1h", "--reason", "test")
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	p.awaits(t, &p.controller.views)
	p.controller.CloseClientConnections()
	p.controller.Close()
	p.interrupt(t, "rc: it continues until its time limit. Release: rc release j-1\n")
	if !strings.Contains(p.stderr.String(), "rc: could not release hold j-1: ") {
		t.Fatalf("stderr %s", &p.stderr)
	}
}

// submitted submits a job without rc.
func (c *controller) submitted(t *testing.T, request wire.SubmitRequest) {
	t.Helper()
	raw, err := json.Marshal(request)
	if err != nil {
		t.Fatal(err)
	}
	req, err := http.NewRequest(http.MethodPost, c.URL+"/v1/jobs", bytes.NewReader(raw))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Authorization", "Bearer secret")
	req.Header.Set(wire.HeaderRequestID, "by-the-test")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	if resp.StatusCode != http.StatusCreated {
		t.Fatalf("submit: %s", resp.Status)
	}
}

// phase is a moment at which a command is interrupted.
type phase struct {
	verb string
	args string // words
	job  string // steps of an existing job
	// seen returns the number of requests that mark the moment.
	seen  func(*controller) int
	says  string
	state string // of j-1 afterwards, or "" for no job
}

func looks(c *controller) int   { return c.looks }
func views(c *controller) int   { return c.views }
func hanging(c *controller) int { return c.hanging }
func muted(c *controller) int   { return c.muted }
func shown(c *controller) int   { return c.shown }

// Commands that accept a prefix of an ID read the job once more at the start.
func secondLook(c *controller) int { return c.looks - 1 }
func secondView(c *controller) int { return c.views - 1 }

const watched = "rc: stopped watching; jobs are not affected\n"

var phases = map[string]phase{
	"run, queued":                           {"run", "-d box:gpu0 -- queue:0", "", looks, "rc: cancelled job j-1; it had not started\n", "killed"},
	"run, placed and not started":           {"run", "-d box:gpu0 -- assigned hang", "", hanging, "rc: job j-1 is still running on box:gpu0\n    Follow: ", "assigned"},
	"run, running":                          {"run", "-d box:gpu0 -- hang", "", hanging, "rc: job j-1 is still running on box:gpu0\n    Follow: ", "running"},
	"run, output ended without a result":    {"run", "-d box:gpu0 -- out:x behind", "", views, "rc: job j-1 is still running on box:gpu0\n    Follow: ", "running"},
	"run, ended at that moment":             {"run", "-d box:gpu0 -- out:x stalled", "", muted, "rc: job j-1 had already ended: succeeded. Logs: rc logs j-1\n", "succeeded"},
	"wait, queued":                          {"wait", "j-1", "queue:0", looks, watched, "queued"},
	"wait for scheduled, queued":            {"wait", "j-1 --for scheduled", "queue:0", looks, watched, "queued"},
	"wait, running":                         {"wait", "j-1 -o json", "hang", views, `{"code":"interrupted","message":"stopped watching; jobs are not affected"`, "running"},
	"logs -f, queued":                       {"logs", "-f j-1", "queue:0 hang", secondLook, watched, "queued"},
	"logs -f, running":                      {"logs", "-f j-1", "hang", hanging, watched, "running"},
	"attach, queued":                        {"attach", "j-1", "queue:0", secondLook, "rc: detached from job j-1; it continues\n    Follow: ", "queued"},
	"attach, placed and not started":        {"attach", "j-1", "assigned hang", hanging, "rc: detached from job j-1; it continues\n    Follow: ", "assigned"},
	"attach, running":                       {"attach", "j-1", "hang", hanging, "rc: detached from job j-1; it continues\n    Follow: ", "running"},
	"attach, output ended without a result": {"attach", "j-1", "out:x behind", secondView, "rc: detached from job j-1; it continues\n    Follow: ", "running"},
	"hold, queued":                          {"hold", "box:gpu0 --ttl 1h --reason queue:0", "", looks, "rc: cancelled hold j-1; it had not started\n", "killed"},
	"hold, held":                            {"hold", "box:gpu0 --ttl 1h --reason mine", "", views, "rc: released hold j-1\n", "killed"},
	"events":                                {"events", "", "", hanging, "rc: interrupted after event 1-", ""},
	"devices --watch":                       {"devices", "--watch", "", shown, watched, ""},
	"jobs --watch":                          {"jobs", "--watch", "queue:0", shown, watched, "queued"},
	"ps --watch":                            {"ps", "--watch", "", shown, watched, ""},
	"kill, before the answer":               {"kill", "j-1", "hang numb", muted, "rc: interrupted; the request was already sent and may have taken effect\n    Check your jobs before you retry: rc jobs\n    Check the devices: rc devices\n", "killed"},
	"release, before the answer":            {"release", "j-1", "hang numb", muted, "rc: interrupted; the request was already sent", "killed"},
	"release, its host at work":             {"release", "j-1", "hang slow:1000", views, "rc: stopping job j-1; wait for it: rc wait j-1\n", "running"},
	"extend, before the answer":             {"extend", "j-1 1h", "hang numb", muted, "rc: interrupted; the request was already sent", "running"},
}

// This interrupts each long-running command in each phase, with each signal, and checks the state
// of the job.
func TestInterruptMessageMatchesTheStateOfTheJob(t *testing.T) {
	t.Parallel()
	for name, ph := range phases {
		for _, sig := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP} {
			t.Run(name+", "+sig.String(), func(t *testing.T) {
				t.Parallel()
				p := startable(t, append([]string{ph.verb}, strings.Fields(ph.args)...)...)
				if ph.job != "" {
					p.controller.submitted(t, wire.SubmitRequest{DeviceID: "box:gpu0", Submitter: "ann@box", Command: strings.Fields(ph.job), MaxRuntimeSeconds: 60})
				}
				if err := p.Start(); err != nil {
					t.Fatal(err)
				}
				p.until(t, func() bool { return ph.seen(p.controller) > 0 })
				if err := p.Process.Signal(sig); err != nil {
					t.Fatal(err)
				}
				if code := p.exit(t); code != failure.ExitInterrupted || !strings.Contains(p.stderr.String(), ph.says) {
					t.Errorf("exit code %d, stderr %swant in it: %s", code, &p.stderr, ph.says)
				}
				p.controller.mu.Lock()
				defer p.controller.mu.Unlock()
				switch {
				case ph.state == "" && len(p.controller.jobs) > 0, len(p.controller.jobs) > 1:
					t.Errorf("%d jobs", len(p.controller.jobs))
				case ph.state != "" && p.controller.jobs[0].State != ph.state:
					t.Errorf("the job is %s, want %s", p.controller.jobs[0].State, ph.state)
				}
			})
		}
	}
}

// On a terminal, the user decides whether Ctrl-C stops a running job or only rc.
func TestCtrlCOnATerminalOffersAChoice(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		then  syscall.Signal
		state string
		says  string
		also  []string // steps of the job
	}{
		"stop": {syscall.SIGINT, "killed", "rc: stopping job j-1\n", nil},
		// The job ends before rc knows that its request was accepted.
		"stop late": {syscall.SIGINT, "killed", "rc: stopping job j-1\n", []string{"numb"}},
		"leave":     {syscall.SIGQUIT, "running", "rc: job j-1 is still running on box:gpu0\n    Follow: ", nil},
		"close":     {syscall.SIGHUP, "running", "rc: job j-1 is still running on box:gpu0\n    Follow: ", nil},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p := startable(t, append([]string{"run", "-d", "box:gpu0", "--", "out:one", "hang", "out:last"}, tc.also...)...)
			said := p.watch(t)
			keyboard := e2e.NewKeyboard(t, 80, 24)
			keyboard.Join(p.Cmd)
			var out bytes.Buffer
			p.Stdout = &out
			if err := p.Start(); err != nil {
				t.Fatal(err)
			}
			p.awaits(t, &p.controller.hanging)
			if err := p.Process.Signal(syscall.SIGINT); err != nil {
				t.Fatal(err)
			}
			var asked atomic.Bool // on the terminal, although stderr is a file
			go func() {
				for screen := bufio.NewScanner(keyboard); !asked.Load() && screen.Scan(); {
					asked.Store(strings.Contains(screen.Text(), "Press Ctrl-C again to stop the job"))
				}
			}()
			p.until(t, asked.Load)
			if err := p.Process.Signal(tc.then); err != nil {
				t.Fatal(err)
			}
			// Only an end by SIGINT also ends the loop of a shell.
			p.exit(t)
			status, _ := p.ProcessState.Sys().(syscall.WaitStatus)
			if byKey := tc.then == syscall.SIGINT; byKey != (status.Signal() == syscall.SIGINT) || !byKey && status.ExitStatus() != failure.ExitInterrupted || !strings.Contains(said(), tc.says) {
				t.Errorf("status %v, stderr %s", p.ProcessState, said())
			}
			if got := p.controller.jobs[0].State; got != tc.state {
				t.Errorf("the job is %s, want %s", got, tc.state)
			}
			if stopped := tc.state == "killed"; strings.Contains(out.String(), "last") != stopped {
				t.Errorf("stdout %q", &out)
			}
		})
	}
}

// rc was interrupted before it reached a controller.
func TestInterruptWithoutControllersChangesNothing(t *testing.T) {
	t.Parallel()
	type started struct {
		*process
		said func() string
	}
	all := map[string]started{} // together, because each waits for 3 s
	for _, args := range []string{"wait j-1", "logs -f j-1", "attach j-1", "devices --watch", "jobs --watch", "ps --watch", "describe box:gpu0",
		"kill j-1", "release j-1", "extend j-1 1h", "clear box:gpu0", "retire box:gpu0 --yes", "settings aging_ms 5"} {
		p := startable(t, strings.Fields(args)...)
		all[args] = started{p, p.watch(t)}
		p.controller.Close()
		if err := p.Start(); err != nil {
			t.Fatal(err)
		}
	}
	for args, p := range all {
		p.noticed(t, p.said)
		if err := p.Process.Signal(syscall.SIGINT); err != nil {
			t.Fatal(err)
		}
		code := p.exit(t)
		if text := p.said(); code != failure.ExitInterrupted || !strings.Contains(text, "rc: interrupted; nothing was changed\n") && !strings.Contains(text, watched) {
			t.Errorf("rc %s: exit code %d, stderr %s", args, code, text)
		}
	}
}

// Under nohup, SIGHUP is ignored and must remain so.
func TestNohupIgnoresHangup(t *testing.T) {
	t.Parallel()
	p := startable(t, "run", "-d", "box:gpu0", "--", "out:one", "hang", "out:two")
	p.Args = append([]string{"sh", "-c", `trap "" HUP; exec "$@"`, "sh", p.Path}, p.Args[1:]...)
	p.Path = "/bin/sh"
	out := &bytes.Buffer{}
	p.Stdout = out
	if err := p.Start(); err != nil {
		t.Fatal(err)
	}
	p.awaits(t, &p.controller.hanging)
	// Check the signal mask, because an ignored signal has no effect to wait for.
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.Process.Pid))
	if err != nil {
		t.Skip(err)
	}
	_, mask, _ := strings.Cut(string(status), "SigIgn:\t")
	mask, _, _ = strings.Cut(mask, "\n")
	ignored, err := strconv.ParseUint(mask, 16, 64)
	if err != nil || ignored&(1<<(syscall.SIGHUP-1)) == 0 {
		t.Errorf("SIGHUP is not ignored: %s, %v", mask, err)
	}
	if err := p.Process.Signal(syscall.SIGHUP); err != nil {
		t.Fatal(err)
	}
	close(p.controller.jobs[0].killed) // continues the script
	if code := p.exit(t); code != failure.ExitOK || out.String() != "one\ntwo\n" {
		t.Errorf("exit code %d, stdout %q, stderr %s", code, out, &p.stderr)
	}
}
