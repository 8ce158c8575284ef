package agent

import (
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"rcd/agent/proc"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

const (
	firstSecret  = "hf_0123456789"
	secondSecret = "89 and\nmore lines"
)

func hidden(value string) string { return strings.Repeat("*", len(value)) }

// withSecrets gives a job the secrets A and B.
func withSecrets(s *wire.StartJob) {
	s.Env, s.Secrets = map[string]string{"A": firstSecret, "B": secondSecret}, []string{"A", "B"}
}

// filesWith returns the files below a directory that contain a text, with their modes.
func filesWith(t *testing.T, dir, text string) (found []string) {
	t.Helper()
	err := filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err != nil || !info.Mode().IsRegular() {
			return nil // the agent has just removed it
		}
		if data, _ := os.ReadFile(path); strings.Contains(string(data), text) {
			found = append(found, fmt.Sprintf("%s %o", strings.TrimPrefix(path, dir), info.Mode()))
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func TestJobsInsideInheritSecretsWhichLeaveTheDiskAtTheEnd(t *testing.T) {
	for name, outer := range map[string]func(*wire.StartJob){
		"job":       withSecrets,
		"kept hold": func(s *wire.StartJob) { withSecrets(s); s.Kind, s.HeldAfter = model.KindHold, 9 },
	} {
		t.Run(name, func(t *testing.T) {
			c := newControl(t)
			config, file := testConfig(dataDir(t), c), filepath.Join(t.TempDir(), "copy")
			first := startAgent(t, config)
			c.want(1, outer, "sleep", "600")
			await.True(t, "the outer job", func() bool { return c.isRunning(1) })
			if got := fmt.Sprint(filesWith(t, config.DataDir, firstSecret)); got != "[/jobs/1-1/secrets.cbor 600]" {
				t.Errorf("files with the value: %s", got)
			}
			first.stop()
			startAgent(t, config)
			run := func(job uint64, env map[string]string, script, want string) {
				t.Helper()
				c.want(job, func(s *wire.StartJob) { inside(1)(s); s.Env = env }, sh(script)...)
				c.ended(t, job)
				if got, _ := c.output(t, model.JobID(job), 0, true); got != want {
					t.Errorf("%s: %q, want %q", script, got, want)
				}
			}
			run(2, nil, `printf '%s|%s' $A "${A%89}$B" | tee `+file, hidden(firstSecret)+"|"+hidden(firstSecret+secondSecret[2:]))
			if got := read(t, file); !strings.HasPrefix(got, firstSecret+"|") {
				t.Errorf("the file has %q, want the value", got)
			}
			run(3, map[string]string{"A": "not-a-secret", "B": ""}, "echo $A; head -c 13 "+file, "not-a-secret\n"+hidden(firstSecret))
			c.kill(1)
			c.ended(t, 1)
			await.True(t, "a disk without the value", func() bool { return len(filesWith(t, config.DataDir, firstSecret)) == 0 })
			if got, _ := c.output(t, "j-3", 0, true); !strings.HasPrefix(got, "not-a-secret") {
				t.Errorf("the output after the deletion of the secrets: %q", got)
			}
		})
	}
}

func TestAProofNamesASurvivorWithoutTheSecretOfItsJob(t *testing.T) {
	if !inNamespace(t) {
		return
	}
	a, log := newLoggedAgent(t, newControl(t))
	o := order(wire.OrderStart, 1, 1, "true")
	withSecrets(o.Start)
	a.Order(t.Context(), o)
	a.awaitOutcome(t, key{1, 1})
	a.mu.Lock()
	j := a.jobs[key{1, 1}]
	j.outcome.Faults = []model.Fault{{Detail: "processes of the job are still running"}}
	a.mu.Unlock()
	a.Acked(wire.OutcomeAck{Job: 1, Lease: 1})
	a.state.AddMark(j.mark)
	survivor := exec.Command("sleep", "600")
	survivor.Args[0], survivor.Env = "x"+firstSecret, []string{proc.JobMarkName + "=" + j.mark}
	if err := survivor.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = survivor.Process.Kill(), survivor.Wait() }()
	want := fmt.Sprintf("pid %d (x%s 600)", survivor.Process.Pid, hidden(firstSecret))
	await.True(t, "the command line", func() bool { return strings.HasSuffix(a.scan().Detail, " 600)") })
	if p := a.scan(); p.Detail != want || strings.Contains(log.text(), firstSecret) {
		t.Errorf("the proof has %q, want %q; log:\n%s", p.Detail, want, log.text())
	}
}
