package agent

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	"rcd/agent/shim"
	"rcd/internal/testing/await"
)

func TestVariablesOfAJobKeepNoDeviceInQuarantine(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	a, log := newLoggedAgent(t, newControl(t))
	if p := a.scan(); !p.SurvivorsChecked || p.SurvivorsFound {
		t.Fatalf("the first scan: %+v", p)
	}
	path := filepath.Join(t.TempDir(), "env")
	a.runJob(t, 1, sh("env -0 > "+path)...)
	copied := strings.Split(strings.TrimSuffix(read(t, path), "\x00"), "\x00")
	for name, env := range map[string][]string{
		"the ID of a job": {"RC_JOB_ID=j-1"}, "a mark that no job has": {"RC_JOB_ID=j-1", "RC_JOB_MARK=" + rand.Text()}, "all of a job that has ended": copied,
	} {
		_, end := bystander(t, env...)
		if p := a.scan(); !p.SurvivorsChecked || p.SurvivorsFound || p.Detail != "" {
			t.Errorf("%s: %+v", name, p)
		}
		end()
	}
	if text := log.text(); strings.Contains(text, "quarantine") {
		t.Errorf("log:\n%s", text)
	}
}

// An operator may kill all rcd processes and delete their files while jobs are running.
func TestProcessesOfJobsCountWhateverHappensToTheirRecords(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	for _, lost := range []string{"jobs/*", "*"} {
		c := newControl(t)
		config := testConfig(dataDir(t), c)
		first := startAgent(t, config)
		await.True(t, "the first scan", func() bool { c.mu.Lock(); defer c.mu.Unlock(); return len(c.hellos) == 1 })
		path := filepath.Join(t.TempDir(), "pid")
		c.want(1, nil, sh("echo $$ > "+path+"; exec sleep 600")...)
		await.True(t, "job running", func() bool { return c.isRunning(1) && lines(path) == 1 })
		left := identifyScript(t, path)[0]
		await.True(t, "the shell replaced by its program", func() bool {
			line, err := proc.CommandLine(left.PID)
			return err == nil && bytes.HasPrefix(line, []byte("sleep"))
		})
		first.stop()
		all, err := shims(config.DataDir)
		if err != nil {
			t.Fatal(err)
		}
		for _, id := range all {
			if err := proc.Signal(id, unix.SIGKILL); err != nil {
				t.Fatal(err)
			}
		}
		files, err := filepath.Glob(filepath.Join(config.DataDir, lost))
		if err != nil || len(files) == 0 {
			t.Fatalf("files %v, %v", files, err)
		}
		for _, file := range files {
			if err := os.RemoveAll(file); err != nil {
				t.Fatal(err)
			}
		}
		a := newTestAgent(t, config)
		for range 2 {
			if p := a.scan(); !p.SurvivorsFound || p.Detail != fmt.Sprintf("pid %d (sleep 600)", left.PID) {
				t.Errorf("without %s: %+v", lost, p)
			}
		}
		if err := proc.Signal(left, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		await.True(t, "nothing left", func() bool { p := a.scan(); return p.SurvivorsChecked && !p.SurvivorsFound })
		if marks, complete := a.state.Marks(); len(marks) > 0 || !complete {
			t.Errorf("remaining marks: %v, complete: %v", marks, complete)
		}
		if err := shim.RemoveCgroups(filepath.Join(config.DataDir, jobsDir), a.log); err != nil {
			t.Error(err)
		}
	}
}

// An agent without a record cannot know whether running jobs were started with another of its own
// data directories, unless an agent is running there.
func TestJobsOfAnotherAgentOnTheMachineDoNotCount(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	c := newControl(t)
	other := startProcess(t, c, dataDir(t), "")
	path := filepath.Join(t.TempDir(), "pid")
	c.want(1, nil, sh("echo $$ > "+path+"; exec sleep 600")...)
	await.True(t, "job running", func() bool { return c.isRunning(1) && lines(path) == 1 })
	job := identifyScript(t, path)[0]
	if raw := read(t, fmt.Sprintf("/proc/%d/cgroup", job.PID)); !strings.Contains(raw, "/rc-j-1-") {
		t.Skip("jobs have no cgroup here")
	}
	for _, alive := range []bool{true, false} {
		if !alive {
			other.end(unix.SIGKILL)
		}
		a, _ := newLoggedAgent(t, c)
		if p := a.scan(); !p.SurvivorsChecked || p.SurvivorsFound == alive {
			t.Errorf("while that agent runs (%v): %+v", alive, p)
		}
	}
}
