package agent

import (
	"bytes"
	"log/slog"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"

	"rcd/agent/config"
	"rcd/agent/orders"
	"rcd/internal/testing/await"
)

// The test ensures that no code stores a setting that a reload can change.
func TestReloadableSettingsAreReadThroughSettings(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil || len(files) == 0 {
		t.Fatal(files, err)
	}
	old := regexp.MustCompile(`\bconfig\.(SpoolBound|KillGrace|KeepJobs|KeepBytes|Probes|Verify|NoVerifyGPU|XIDs|Env|JobEnv)\b`)
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		if found := old.FindString(read(t, file)); found != "" {
			t.Errorf("%s reads %s: read it through settings() each time, or mark it in config.Changes as requiring a restart", file, found)
		}
	}
}

// reloadable is a running agent, its log and the way to reload it.
type reloadable struct {
	t      *testing.T
	mu     sync.Mutex // guards lines
	lines  bytes.Buffer
	reload chan Reload
}

func (r *reloadable) Write(p []byte) (int, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.lines.Write(p)
}

// log returns what was logged since the last call.
func (r *reloadable) log() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	defer r.lines.Reset()
	return r.lines.String()
}

// take reloads and returns what was logged.
func (r *reloadable) take(config config.Config) string {
	r.t.Helper()
	r.log()
	done := make(chan struct{})
	r.reload <- Reload{Config: config, Done: func() { close(done) }}
	select {
	case <-done:
	case <-time.After(waitTimeout):
		r.t.Fatal("the reload was not taken")
	}
	return r.log()
}

func TestAReloadLogsAppliedChangesAndThoseThatNeedARestart(t *testing.T) {
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	config.KillGrace = 10 * time.Minute
	r := &reloadable{t: t, reload: make(chan Reload)}
	startAgentWith(t, config, func(d *Deps) {
		d.Logger, d.Reload = slog.New(slog.NewTextHandler(r, nil)), r.reload
	})

	next := config
	next.KillGrace, next.Token, next.Host = 50*time.Millisecond, "another-secret", "other"
	said := r.take(next)
	for _, want := range []string{
		`level=INFO msg="applied a configuration change" key=kill_grace from=10m0s to=50ms`,
		`level=WARN msg="configuration changed; restart the agent to apply this setting (jobs keep running)" key=host from=box to=other`,
		`level=WARN msg="configuration changed; restart the agent to apply this setting (jobs keep running)" key=token` + "\n",
	} {
		if !strings.Contains(said, want) {
			t.Errorf("the log lacks %q:\n%s", want, said)
		}
	}
	if strings.Contains(said, "another-secret") || strings.Contains(said, token) {
		t.Errorf("the log has a secret:\n%s", said)
	}
	// A new job has the new grace period, but the old host name.
	c.want(1, nil, sh("trap '' TERM; echo up; while :; do sleep 1; done")...)
	await.True(t, "running", func() bool { return c.isRunning(1) })
	await.True(t, "ignores TERM", func() bool { text, _ := c.output(t, "j-1", 0, false); return text != "" })
	c.kill(1)
	if o := c.outcome(t, 1); o.Reason != orders.ReasonCancelled {
		t.Errorf("outcome %+v", o)
	}
	if said := r.take(next); strings.Contains(said, "kill_grace") || !strings.Contains(said, "key=host") {
		t.Errorf("reloaded without a change, log:\n%s", said)
	}
	if said := r.take(config); !strings.Contains(said, "kill_grace") || strings.Contains(said, "restart") {
		t.Errorf("back to the first configuration, log:\n%s", said)
	}
}

func TestAReloadWithAnUnknownUserForJobsChangesNothing(t *testing.T) {
	config := testConfig(dataDir(t), newControl(t))
	r := &reloadable{t: t, reload: make(chan Reload)}
	startAgentWith(t, config, func(d *Deps) {
		d.Logger, d.Reload = slog.New(slog.NewTextHandler(r, nil)), r.reload
	})
	next := config
	next.RunAs, next.KeepJobs = "no-such-user", 7
	if said := r.take(next); !strings.Contains(said, "no-such-user") || strings.Contains(said, "keep_jobs") {
		t.Errorf("log:\n%s", said)
	}
	if said := r.take(config); !strings.Contains(said, "changes=0") {
		t.Errorf("after that:\n%s", said)
	}
}

func TestReloadWithoutAChange(t *testing.T) {
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	r := &reloadable{t: t, reload: make(chan Reload)}
	startAgentWith(t, config, func(d *Deps) {
		d.Logger, d.Reload = slog.New(slog.NewTextHandler(r, nil)), r.reload
	})
	if said := r.take(config); !strings.Contains(said, "changes=0") {
		t.Errorf("reloaded without a change, log:\n%s", said)
	}
}
