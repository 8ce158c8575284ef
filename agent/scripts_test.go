package agent

import (
	"context"

	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/config"
	"rcd/agent/proc"
	"rcd/agent/script"
	"rcd/internal/testing/await"
	"rcd/internal/testing/exe"
)

// executableFile writes a shell script and returns its path.
func executableFile(t *testing.T, path, body string) string {
	t.Helper()
	if err := exe.Write(path, "#!/bin/sh\n"+body+"\n"); err != nil {
		t.Fatal(err)
	}
	return path
}

// identifyScript returns the processes whose PIDs are in a file, one per line.
func identifyScript(t *testing.T, path string) (ids []proc.ID) {
	t.Helper()
	for pid := range strings.FieldsSeq(read(t, path)) {
		n, err := strconv.Atoi(pid)
		if err != nil {
			t.Fatal(err)
		}
		id, err := proc.Identify(n)
		if err != nil {
			t.Fatalf("process %d: %v", n, err)
		}
		t.Cleanup(func() { _ = proc.Signal(id, unix.SIGKILL) })
		ids = append(ids, id)
	}
	return ids
}

func exists(elem ...string) bool {
	_, err := os.Stat(filepath.Join(elem...))
	return err == nil
}

func lines(path string) int {
	data, _ := os.ReadFile(path)
	return strings.Count(string(data), "\n")
}

func TestAScriptSeesItsDeviceAndNoCredentials(t *testing.T) {
	for _, name := range []string{"RC_TOKEN", "RC_TOKENS", "RCD_CLUSTER_KEY", "SOMETHING_OF_THE_AGENT"} {
		t.Setenv(name, "secret")
	}
	path := executableFile(t, filepath.Join(t.TempDir(), "script"), "cat; pwd; read -r _ _ _ _ _ sid _ </proc/$$/stat; [ $sid = $$ ] && echo own session; env")
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	end := a.scripts.Run(context.Background(), script.Script{
		Path: path, Event: script.Acquire, Device: "gpu7", Holder: script.Holder{Job: "j-3", Submitter: "ann"}, Timeout: time.Minute, Stdout: true, Tail: 64 << 10,
	})
	if end.Failure != "" || strings.Contains(end.Tail, "secret") || !strings.HasPrefix(end.Tail, "/\n") {
		t.Errorf("%+v", end)
	}
	for _, want := range []string{"RC_EVENT=acquire", "RC_DEVICE=box:gpu7", "RC_JOB_ID=j-3", "RC_SUBMITTER=ann", "CUDA_VISIBLE_DEVICES=7", "HOME=" + config.OwnAccount().HomeDir(), "own session"} {
		if !strings.Contains("\n"+end.Tail+"\n", "\n"+want+"\n") {
			t.Errorf("no %s in\n%s", want, end.Tail)
		}
	}
}

func TestAScriptIsNoSurvivorOfAJob(t *testing.T) {
	a := newTestAgent(t, testConfig(dataDir(t), newControl(t)))
	dir := t.TempDir()
	path := executableFile(t, filepath.Join(dir, "script"), "echo $$ > "+dir+"/pid; until [ -e "+dir+"/go ]; do sleep 0.02; done")
	done := make(chan script.Result)
	go func() {
		done <- a.scripts.Run(context.Background(), script.Script{Path: path, Device: "gpu0", Holder: script.Holder{Job: "j-1", Submitter: "ann"}, Timeout: time.Minute})
	}()
	await.True(t, "script runs", func() bool { return lines(filepath.Join(dir, "pid")) == 1 })
	check, err := proc.Survivors(nil, "", nil)
	if err != nil {
		t.Fatal(err)
	}
	if id := identifyScript(t, filepath.Join(dir, "pid"))[0]; slices.ContainsFunc(check.Found, func(p proc.Process) bool { return p.ID == id }) {
		t.Error("a script counts as a process of a job")
	}
	if err := os.WriteFile(filepath.Join(dir, "go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if end := <-done; end.Failure != "" {
		t.Errorf("%+v", end)
	}
}
