package script

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/internal/testing/await"
	"rcd/jepsen/hangfs"
)

// query runs a script whose output is returned, as that of a probe is.
func query(t *testing.T, ctx context.Context, timeout time.Duration, text string) Result {
	t.Helper()
	path := executableFile(t, filepath.Join(t.TempDir(), "probe"), text)
	return testRunner(t).Run(ctx, Script{Path: path, Event: Probe, Timeout: timeout, Output: 100, Tail: 200})
}

func TestTheOutputOfAProgramIsReturnedWhole(t *testing.T) {
	for _, tt := range []struct{ name, text, output, failure string }{
		{"its output", `echo '{"a":1}'; echo noise >&2`, `{"a":1}` + "\n", ""},
		{"an empty stdin, in /", `cat; pwd`, "/\n", ""},
		{"a failure", "echo x\necho 'no driver' >&2; exit 3", "x\n", "exited 3: no driver"},
		{"a signal", "kill -9 $$", "", "exited 137"},
		{"a long message", `i=0; while [ $i -lt 300 ]; do echo "line $i" >&2; i=$((i+1)); done; exit 1`, "", "line 299"},
		{"too much", "i=0; while [ $i -lt 11 ]; do echo 123456789; i=$((i+1)); done", "", "prints more than 100 bytes"},
		{"too much without end", "while :; do echo 0123456789; done", "", "prints more than 100 bytes"},
		{"no end", "exec sleep 1000", "", "timed out after 5s"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			timeout := time.Minute
			if strings.Contains(tt.name, "end") {
				timeout = 5 * time.Second
			}
			r := query(t, t.Context(), timeout, tt.text)
			if string(r.Output) != tt.output || r.Left != "" || (r.Failure == "") != (tt.failure == "") || !strings.Contains(r.Reason(300), tt.failure) {
				t.Errorf("%+v, want %q and %q", r, tt.output, tt.failure)
			}
		})
	}
}

func TestAProgramWhoseOutputIsReturnedLeavesNothing(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for what, text := range map[string]string{
		"timeout":         "trap '' TERM; sleep 1000 & echo $! > %s; wait; sleep 1000",
		"stragglers":      "sleep 1000 & echo $! > %s; echo '{}'",
		"deaf":            "(trap '' TERM HUP; sleep 1000 & echo $! > %s; wait) & sleep 1000",
		"another session": "setsid sh -c 'echo $$ > %[1]s; exec sleep 300' &\nuntil [ -s %[1]s ]; do :; done; echo '{}'",
	} {
		t.Run(what, func(t *testing.T) {
			t.Parallel()
			path := filepath.Join(dir, strings.ReplaceAll(what, " ", "-"))
			ends := strings.Contains(text, "{}")
			ctx, cancel := context.WithCancelCause(t.Context())
			if !ends {
				go func() {
					for ; lines(path) == 0 && ctx.Err() == nil; time.Sleep(time.Millisecond) {
					}
					cancel(errors.New("too late"))
				}()
			}
			defer cancel(nil)
			r := query(t, ctx, time.Minute, fmt.Sprintf(text, path))
			if ends && (r.Failure != "" || string(r.Output) != "{}\n") || !ends && r.Failure != "too late" || r.Left != "" {
				t.Errorf("%+v", r)
			}
			if ids := identify(t, path); len(ids) > 0 && proc.Alive(ids[0]) {
				t.Errorf("process %v is left", ids)
			}
		})
	}
}

func TestAProgramIsNotRunWhileItsLastRunCannotBeEnded(t *testing.T) {
	dir, r := t.TempDir(), testRunner(t)
	daemon := executableFile(t, filepath.Join(dir, "daemon"), "sh -c 'echo $$ > "+dir+"/pid; exec sleep 600' >/dev/null 2>&1 &\nuntil [ -s "+dir+"/pid ]; do sleep 0.01; done")
	if end := r.Run(t.Context(), Script{Path: daemon, Timeout: time.Minute}); end.Failure != "" {
		t.Fatalf("%+v", end)
	}
	left := identify(t, filepath.Join(dir, "pid"))[0]
	s := Script{Path: executableFile(t, filepath.Join(dir, "script"), "echo x >> "+dir+"/runs"), Device: "gpu0", Timeout: time.Minute}
	r.stuck[s.key()] = []proc.Process{{ID: left, Command: "sleep 600"}} // as if SIGKILL did not end it
	if end := r.Run(t.Context(), s); !strings.HasPrefix(end.Failure, "not run") || !strings.Contains(end.Left, "(sleep 600)") || exists(dir, "runs") {
		t.Errorf("%+v", end)
	}
	other := s
	other.Device = "gpu1"
	if end := r.Run(t.Context(), other); end.Failure != "" {
		t.Errorf("for another device: %+v", end)
	}
	_ = proc.Signal(left, unix.SIGKILL)
	await.True(t, "gone", func() bool { return !proc.Alive(left) })
	if end := r.Run(t.Context(), s); end.Failure != "" || lines(filepath.Join(dir, "runs")) != 2 {
		t.Errorf("%+v", end)
	}
}

func TestAProgramOnAShareThatHangsFails(t *testing.T) {
	share := t.TempDir()
	hangfs.Mount(t, share)
	if end := testRunner(t).Run(t.Context(), Script{Path: filepath.Join(share, "script"), Timeout: 200 * time.Millisecond}); !strings.Contains(end.Failure, "does not respond") {
		t.Errorf("%+v", end)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if _, err := List(share, ctx.Done()); !errors.Is(err, proc.ErrNoResponse) {
		t.Errorf("list: %v", err)
	}
}
