package script

import (
	"context"

	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rcd/agent/proc"
	"rcd/internal/testing/await"
	"rcd/internal/testing/exe"
)

func TestAScriptThatTakesTooLongEndsWithAllItsProcesses(t *testing.T) {
	dir := t.TempDir()
	pids := filepath.Join(dir, "pids")
	path := executableFile(t, filepath.Join(dir, "script"), `echo last words
trap '' TERM
echo $$ >> `+pids+`
setsid sh -c 'echo $$ >> `+pids+`; exec sleep 600' &
(sh -c 'echo $$ >> `+pids+`; exec setsid sleep 600' &)
touch `+dir+`/all
while :; do sleep 600; done`)
	s := testRunner(t)
	ctx, cancel := context.WithCancelCause(context.Background())
	done := make(chan Result)
	go func() {
		done <- s.Run(ctx, Script{Path: path, Device: "gpu0", Timeout: time.Hour, Stdout: true, Tail: 100})
	}()
	await.True(t, "three processes", func() bool { return exists(dir, "all") && lines(pids) == 3 })
	ids := identify(t, pids)
	cancel(fmt.Errorf("timed out"))
	if end := <-done; end.Failure != "timed out" || end.Left != "" || !strings.HasPrefix(end.Tail, "last words") {
		t.Errorf("%+v", end)
	}
	for _, id := range ids {
		if proc.Alive(id) {
			t.Errorf("process %v is left", id)
		}
	}
	if entries, err := os.ReadDir(s.dir); err != nil || len(entries) != 0 {
		t.Errorf("still on record: %v, %v", entries, err)
	}
}

func TestAScriptHasItsTimeAndNoMore(t *testing.T) {
	t.Parallel()
	path := executableFile(t, filepath.Join(t.TempDir(), "script"), "exec sleep 600")
	end := testRunner(t).Run(context.Background(), Script{Path: path, Device: "gpu0", Timeout: 5 * time.Second, Tail: 100})
	if end.Failure != "timed out after 5s" || end.Left != "" {
		t.Errorf("%+v", end)
	}
}

func TestAScriptMayLeaveADaemonBehindAndIsNotWaitedFor(t *testing.T) {
	dir := t.TempDir()
	path := executableFile(t, filepath.Join(dir, "script"), "sh -c 'echo $$ > "+dir+"/pid; exec sleep 600' &\nuntil [ -s "+dir+"/pid ]; do sleep 0.01; done; echo started; echo and well >&2")
	end := testRunner(t).Run(context.Background(), Script{Path: path, Device: "gpu0", Timeout: 2 * time.Minute, Stdout: true, Tail: 100})
	if end.Failure != "" || end.Tail != "started\nand well" {
		t.Errorf("%+v", end)
	}
	if ids := identify(t, filepath.Join(dir, "pid")); len(ids) != 1 || !proc.Alive(ids[0]) {
		t.Errorf("the daemon has ended: %v", ids)
	}
}

func TestTheEndOfWhatAScriptSaysIsKept(t *testing.T) {
	path := executableFile(t, filepath.Join(t.TempDir(), "script"), `i=0; while [ $i -lt 20000 ]; do echo "line $i of many"; i=$((i+1)); done; printf 'é\033[31mthe end\000' >&2; exit 3`)
	end := testRunner(t).Run(context.Background(), Script{Path: path, Device: "gpu0", Timeout: time.Minute, Stdout: true, Tail: 4096})
	if len(end.Tail) > 4096 || len(end.Tail) < 4000 || !strings.HasSuffix(end.Tail, "line 19999 of many\né [31mthe end") || end.Failure != "exited 3" {
		t.Errorf("%d bytes, %q, ending in %q", len(end.Tail), end.Failure, end.Tail[max(0, len(end.Tail)-50):])
	}
	if said := end.Reason(100); len(said) != 100 || !strings.HasPrefix(said, "exited 3: ") || !strings.HasSuffix(said, "the end") {
		t.Errorf("%d bytes: %q", len(said), said)
	}
}

func TestAScriptThatDoesNotRunSaysWhy(t *testing.T) {
	dir := t.TempDir()
	if err := exe.Write(filepath.Join(dir, "rubbish"), "no program\n"); err != nil {
		t.Fatal(err)
	}
	busy, err := os.OpenFile(executableFile(t, filepath.Join(dir, "busy"), "echo ran"), os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	timer := time.AfterFunc(50*time.Millisecond, func() { busy.Close() })
	defer timer.Stop()
	executableFile(t, filepath.Join(dir, "signal"), "kill -9 $$")
	for name, want := range map[string]string{"none": "no such file", "rubbish": "exec format error", "signal": "exited 137", "busy": ""} {
		end := testRunner(t).Run(context.Background(), Script{Path: filepath.Join(dir, name), Device: "gpu0", Timeout: time.Minute, Tail: 10})
		if !strings.Contains(end.Failure, want) || (want == "") != (end.Failure == "") {
			t.Errorf("%s: %+v, want %q", name, end, want)
		}
	}
}

func TestRecordsOfScriptsThatHaveEndedAreForgotten(t *testing.T) {
	s := testRunner(t)
	for name, text := range map[string]string{"A": "another-boot gpu0\n", "B": s.boot + " gpu0\n", "C": "torn", "D": ""} {
		if err := os.MkdirAll(s.dir, 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(s.dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if stuck := s.EndLeft(); len(stuck) != 0 {
		t.Errorf("stuck: %v", stuck)
	}
	if entries, err := os.ReadDir(s.dir); err != nil || len(entries) != 0 {
		t.Errorf("left: %v, %v", entries, err)
	}
}
