package main

import (
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"rcd/cmd/rc/internal/cli/config"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/internal/auth/login"
)

// --timeout also applies if no controller responds.
func TestSubmitTimesOutWithoutControllers(t *testing.T) {
	for name, verb := range map[string]interface{ Run(*app) error }{
		"run":  &runCmd{Device: "box:gpu0", Timeout: 100 * time.Millisecond, jobFlags: jobFlags{Command: []string{"true"}}},
		"hold": &holdCmd{Device: "box:gpu0", TTL: time.Hour, Reason: "x", Timeout: 100 * time.Millisecond},
	} {
		var said bytes.Buffer
		a := &app{stdout: io.Discard, stderr: &said, now: clock, ctx: t.Context(), env: func(string) string { return "" },
			conf: config.Config{Config: login.Config{Controllers: []string{"127.0.0.1:1"}, Submitter: "ann@box"}}}
		err := verb.Run(a)
		if a.fail(err) != failure.ExitDeadline || !strings.Contains(said.String(), "rc: no controller accepted the job within 100ms; nothing was submitted\n") {
			t.Errorf("%s: error %v, stderr %q", name, err, said.String())
		}
	}
}

// After the timeout, the final check must be short.
func TestWaitTimesOutWithoutControllers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var said bytes.Buffer
		a := &app{stdout: io.Discard, stderr: &said, now: clock, ctx: t.Context(), conf: config.Config{Config: login.Config{Controllers: []string{"127.0.0.1:1"}}}}
		begun := time.Now()
		c, err := a.client()
		if err != nil {
			t.Fatal(err)
		}
		err = (&waitCmd{Jobs: []string{"j-1"}, For: forDone, Timeout: 10 * time.Second}).Run(a, c)
		var code failure.Exit
		if !errors.As(err, &code) || code != failure.ExitDeadline {
			t.Errorf("error %v, stderr %q", err, said.String())
		}
		if took := time.Since(begun); took > 10*time.Second+finalCheckTimeout {
			t.Errorf("it took %s", took)
		}
	})
}

// The controllers cancel a job at the same time as rc, and can be first.
func TestTheTimeoutOfTheControllersIsTheSame(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{
		{"run", "-d", "box:gpu0", "--timeout", "1h", "--", "queue:1", "never:killed:late:queue_timeout"},
		{"hold", "box:gpu0", "--timeout", "1h", "--ttl", "1h", "--reason", "queue:1 never:killed:late:queue_timeout"},
	} {
		p := startable(t, args...)
		if err := p.Start(); err != nil {
			t.Fatal(err)
		}
		if code := p.exit(t); code != failure.ExitDeadline || !strings.Contains(p.stderr.String(), "late") {
			t.Errorf("rc %s: exit code %d, stderr %s", args[0], code, &p.stderr)
		}
	}
}
