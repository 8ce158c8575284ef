package agent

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

	"rcd/agent/config"
	"rcd/internal/testing/await"
	"rcd/model"
	"rcd/wire"
)

// asRoot skips a test that needs jobs of other users, and lets these users access the test's
// temporary files.
func asRoot(t *testing.T) {
	t.Helper()
	if os.Getuid() != 0 {
		t.Skip("only root can run jobs as other users: run the tests as root")
	}
	for _, name := range []string{"nobody", "daemon"} {
		if _, err := (&config.Config{RunAs: name}).Accounts(); err != nil {
			t.Skipf("this host has no user for the test: %v", err)
		}
	}
	if err := os.Chmod(filepath.Dir(t.TempDir()), 0o755); err != nil {
		t.Fatal(err)
	}
}

func TestJobsOfDifferentDevicesRunAsDifferentUsers(t *testing.T) {
	asRoot(t)
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	config.RunAs, config.Devices[1].RunAs = "nobody", "daemon"
	startAgent(t, config)
	on := func(device int, change func(*wire.StartJob)) func(*wire.StartJob) {
		return func(s *wire.StartJob) {
			s.Devices = []string{fmt.Sprintf("box:gpu%d", device)}
			if change != nil {
				change(s)
			}
		}
	}

	c.want(1, on(1, func(s *wire.StartJob) { s.Kind = model.KindHold }))
	await.True(t, "the hold", func() bool { return c.isRunning(1) })
	c.want(2, on(1, func(s *wire.StartJob) { s.Lease, s.Hold = 1, 1 }), sh("echo $$; exec sleep 600")...)
	var pid string
	await.True(t, "the job in the hold", func() bool {
		text, _, err := c.tryOutput("j-2", 0, false)
		pid = strings.TrimSpace(text)
		return err == nil && pid != ""
	})

	token := filepath.Join(t.TempDir(), "agent.yaml")
	if err := os.WriteFile(token, []byte("token: x"), 0o600); err != nil {
		t.Fatal(err)
	}
	const line = `id -un; id -G; echo $HOME $USER $LOGNAME $SHELL; pwd; `
	closed := []string{"/etc/shadow", "/proc/" + pid + "/environ", token, config.DataDir + "/jobs/3-3/spec.cbor", config.DataDir + "/fence.cbor"}
	c.want(3, on(0, nil), sh(line+"cat "+strings.Join(closed, " ")+" 2>/dev/null; ls "+config.DataDir+" 2>/dev/null || echo closed")...)
	c.outcome(t, 3)
	c.want(4, on(1, func(s *wire.StartJob) { s.Lease, s.Hold = 1, 1 }), sh(line+"cat /proc/"+pid+"/environ >/dev/null && echo open")...)
	for job, want := range map[uint64]struct{ user, more string }{
		3: {"nobody", "closed\n"},
		4: {"daemon", "open\n"}, // a job of the same user can be read
	} {
		as := mustFind(t, want.user)
		groups, err := exec.Command("id", "-G", want.user).Output()
		if err != nil {
			t.Fatal(err)
		}
		text := fmt.Sprintf("%s\n%s%s %s %s %s\n%s\n%s", as.Name, groups, as.HomeDir(), as.Name, as.Name, as.Shell, as.HomeDir(), want.more)
		if got, err := wholeOutput(t, c, job); got != text || err != nil {
			t.Errorf("job %d printed %q, want %q (%v)", job, got, text, err)
		}
	}
}

func TestJobsRunAsTheirSubmitter(t *testing.T) {
	asRoot(t)
	c := newControl(t)
	config := testConfig(dataDir(t), c)
	config.Devices[0].RunAs = "submitter"
	startAgent(t, config)
	typed, venv := t.TempDir(), t.TempDir()
	if err := os.Mkdir(filepath.Join(venv, "bin"), 0o755); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{typed, venv} {
		if err := os.Chmod(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	by := func(account string, change func(*wire.StartJob)) func(*wire.StartJob) {
		return func(s *wire.StartJob) {
			s.Account, s.ClientCwd, s.ClientVenv = account, typed, venv
			if change != nil {
				change(s)
			}
		}
	}
	const line = "id -un; pwd; echo ${PATH%%:*}"
	for i, test := range []struct {
		change func(*wire.StartJob)
		want   string
	}{
		{by("daemon", nil), "daemon\n" + typed + "\n" + venv + "/bin\n"},
		{by("nobody", func(s *wire.StartJob) { s.Cwd, s.Env = "/", map[string]string{"PATH": "/usr/bin:/bin"} }), "nobody\n/\n/usr/bin\n"},
		{by("daemon", func(s *wire.StartJob) {
			s.Devices, s.Env = []string{"box:gpu1"}, map[string]string{"PATH": "/usr/bin:/bin"}
		}),
			mustFind(t, self).Name + "\n" + mustFind(t, self).HomeDir() + "\n/usr/bin\n"},
	} {
		job := uint64(i + 1)
		c.want(job, test.change, sh(line)...)
		c.outcome(t, job)
		if got, err := wholeOutput(t, c, job); got != test.want || err != nil {
			t.Errorf("job %d printed %q, want %q (%v)", job, got, test.want, err)
		}
	}
	for i, account := range []string{"", "no-such-user", "root", "0"} {
		job := uint64(i + 4)
		c.want(job, by(account, nil), "true")
		if o := c.outcome(t, job); o.End != model.EndStartFailed || o.Refusal != model.RefusalAccount || o.Origin != model.OriginHost || len(o.Faults) > 0 || !strings.Contains(o.Reason, "run as their submitter") {
			t.Errorf("account %q: %+v", account, o)
		}
	}

	c.want(8, by("daemon", func(s *wire.StartJob) { s.Kind, s.ClientCwd, s.ClientVenv = model.KindHold, "", "" }))
	await.True(t, "the hold", func() bool { return c.isRunning(8) })
	c.want(9, by("daemon", func(s *wire.StartJob) { s.Lease, s.Hold = 8, 8 }), "id", "-un")
	c.outcome(t, 8) // the outcome of job 9, under the lease of the hold
	if got, err := wholeOutput(t, c, 9); got != "daemon\n" || err != nil {
		t.Errorf("a job in the hold printed %q (%v)", got, err)
	}
}

func TestARootAgentNeedsAUserForJobs(t *testing.T) {
	c := newControl(t)
	start := func(change func(*config.Config)) error {
		config := testConfig(t.TempDir(), c)
		config.RunAs = ""
		change(&config)
		ctx, cancel := context.WithCancel(context.Background())
		return Run(ctx, config, Deps{Logger: testLog(t), Exec: executable(t), Ready: cancel})
	}
	for name, change := range map[string]func(*config.Config){
		"no user":                  func(*config.Config) {},
		"no user for one device":   func(c *config.Config) { c.Devices[0].RunAs = self },
		"no user for GPUs to come": func(c *config.Config) { c.Auto = true; c.Devices[0].RunAs, c.Devices[1].RunAs = self, self },
	} {
		if err := start(change); errors.Is(err, config.ErrInvalid) != (os.Getuid() == 0) {
			t.Errorf("%s: %v", name, err)
		}
	}
	for name, change := range map[string]func(*config.Config){
		"unknown user":               func(c *config.Config) { c.RunAs = "no-such-user" },
		"unknown user ID":            func(c *config.Config) { c.RunAs = "4294967294" },
		"unknown user of one device": func(c *config.Config) { c.RunAs, c.Devices[1].RunAs = self, "no-such-user" },
	} {
		if err := start(change); !errors.Is(err, config.ErrInvalid) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := start(func(c *config.Config) { c.RunAs = config.OwnAccount().Name }); err != nil {
		t.Errorf("the agent's own user: %v", err)
	}
	if err := start(func(c *config.Config) { c.Devices[0].RunAs, c.Devices[1].RunAs = self, self }); err != nil {
		t.Errorf("a user for each device: %v", err)
	}
	if os.Getuid() != 0 {
		if err := start(func(c *config.Config) { c.RunAs = "root" }); !errors.Is(err, config.ErrInvalid) {
			t.Errorf("root, with an agent that is not: %v", err)
		}
		if err := start(func(c *config.Config) { c.RunAs = config.RunAsSubmitter }); !errors.Is(err, config.ErrInvalid) {
			t.Errorf("submitters, with an agent that is not root: %v", err)
		}
	}
}

func TestADataDirectoryOfAUserOfJobsIsRefused(t *testing.T) {
	asRoot(t)
	c := testConfig(t.TempDir(), newControl(t))
	c.RunAs = "nobody"
	if err := os.Chown(c.DataDir, int(mustFind(t, "nobody").User.UID), -1); err != nil {
		t.Fatal(err)
	}
	if err := Run(t.Context(), c, Deps{Exec: executable(t)}); !errors.Is(err, config.ErrInvalid) {
		t.Errorf("with a data directory of the user of jobs: %v", err)
	}
}

func mustFind(t *testing.T, name string) config.Account {
	t.Helper()
	accounts, err := (&config.Config{RunAs: name}).Accounts()
	if err != nil {
		t.Fatal(err)
	}
	return accounts[name]
}

func TestADataDirectoryThatOtherUsersCanReplaceIsReported(t *testing.T) {
	parent := t.TempDir()
	for mode, want := range map[os.FileMode]bool{0o755: false, 0o777: true, 0o777 | os.ModeSticky: false} {
		if err := os.Chmod(parent, mode); err != nil {
			t.Fatal(err)
		}
		var log bytes.Buffer
		if err := makeDataDir(filepath.Join(parent, "data"), nil, slog.New(slog.NewTextHandler(&log, nil))); err != nil {
			t.Fatal(err)
		}
		if strings.Contains(log.String(), "chmod go-w "+parent) != want {
			t.Errorf("mode %v: %q", mode, log.String())
		}
	}
}
