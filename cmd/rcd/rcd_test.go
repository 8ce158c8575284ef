package main

import (
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"rcd/internal/testing/await"
	"rcd/internal/testing/tiers"
)

// tests runs the tests so that child processes do not ignore SIGHUP, even under nohup.
type tests struct{ *testing.M }

func (t tests) Run() int {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGHUP)
	return tiers.Run(t.M)
}

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "shim" { // an agent starts its own file, which is called rcd.test
		os.Exit(run(os.Args[1:]))
	}
	testscript.Main(tests{m}, map[string]func(){
		"rcd": func() { os.Exit(run(os.Args[1:])) },
	})
}

// TestScripts runs the scripts in testdata, which document the commands.
func TestScripts(t *testing.T) {
	testscript.Run(t, testscript.Params{Dir: "testdata/script", UpdateScripts: os.Getenv("UPDATE_SCRIPTS") != "",
		Cmds: map[string]func(ts *testscript.TestScript, neg bool, args []string){"await": awaitFile}, Condition: isRoot})
}

// isRoot is the condition [root] of scripts.
func isRoot(name string) (bool, error) {
	if name != "root" {
		return false, fmt.Errorf("unknown condition %q", name)
	}
	return os.Getuid() == 0, nil
}

// awaitFile waits until a file exists.
func awaitFile(ts *testscript.TestScript, neg bool, args []string) {
	if neg || len(args) != 1 {
		ts.Fatalf("usage: await FILE")
	}
	await.NoError(ts, args[0], func() error {
		_, err := os.Stat(ts.MkAbs(args[0]))
		return err
	})
}

const (
	unitsDir  = "../../deploy/systemd"
	installed = "/usr/local/bin/rcd"
)

// unit returns the settings of a unit, key=value, without comments.
func unit(t *testing.T, name string) (text string, settings []string) {
	t.Helper()
	data, err := os.ReadFile(filepath.Join(unitsDir, name))
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(data)) {
		if line = strings.TrimSpace(line); line != "" && !strings.HasPrefix(line, "#") {
			settings = append(settings, line)
		}
	}
	return string(data), settings
}

func TestSystemdUnitsAreValid(t *testing.T) {
	analyze, err := exec.LookPath("systemd-analyze")
	if err != nil {
		t.Skip("systemd-analyze is not installed: install the package systemd to check the units")
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	names, err := filepath.Glob(filepath.Join(unitsDir, "*.service"))
	if err != nil || len(names) != 3 {
		t.Fatal(names, err)
	}
	verify := func(name, text string) (string, error) {
		path := filepath.Join(t.TempDir(), name)
		if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		out, err := exec.Command(analyze, "verify", path).CombinedOutput()
		return string(out), err
	}
	for _, name := range names {
		name = filepath.Base(name)
		text, _ := unit(t, name)
		// It looks for the program as well, which no test installs.
		text = strings.ReplaceAll(text, installed, self)
		if out, err := verify(name, text); err != nil || out != "" {
			t.Errorf("%s: %v\n%s", name, err, out)
		}
		if out, err := verify(name, strings.Replace(text, "Restart=always", "Restart=sometimes", 1)); err == nil && out == "" {
			t.Errorf("%s: an error in the unit was not detected", name)
		}
	}
}

func TestSystemdUnitsStartValidCommands(t *testing.T) {
	t.Setenv("RCD_SERVE_ARGS", "--id c1 --listen 10.0.0.1:7401 --bootstrap-expect 3 --join c1=10.0.0.1:7401,c2=10.0.0.2:7401,c3=10.0.0.3:7401")
	for name, want := range map[string]string{"rcd-agent.service": agentRun, "rcd-serve.service": serveRun} {
		_, settings := unit(t, name)
		i := slices.IndexFunc(settings, func(s string) bool { return strings.HasPrefix(s, "ExecStart=") })
		argv := strings.Fields(os.ExpandEnv(strings.TrimPrefix(settings[i], "ExecStart=")))
		if argv[0] != installed {
			t.Errorf("%s starts %s", name, argv[0])
		}
		if _, parsed, err := parse(argv[1:]); err != nil || parsed.Command() != want {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// Without these settings, a restart of the agent, a job without free memory or a large job could
// end other jobs.
func TestAgentUnitProtectsTheJobs(t *testing.T) {
	_, settings := unit(t, "rcd-agent.service")
	for _, want := range []string{"Type=notify", "KillMode=process", "Delegate=yes", "OOMPolicy=continue", "TasksMax=infinity", "Restart=always", "ExecReload=/bin/kill -HUP $MAINPID"} {
		if !slices.Contains(settings, want) {
			t.Errorf("the unit lacks %s", want)
		}
	}
	_, jobs := unit(t, "rcd-jobs.service")
	for _, want := range []string{"KillMode=process", "Delegate=yes", "OOMPolicy=continue", "TasksMax=infinity", "Restart=always", "RefuseManualStop=yes"} {
		if !slices.Contains(jobs, want) {
			t.Errorf("the unit of the jobs lacks %s", want)
		}
	}
	for _, sandbox := range []string{"Protect", "Private", "Restrict", "NoNewPrivileges", "User=", "DynamicUser", "Memory", "CPU", "SystemCall", "Capability", "ReadOnly", "Inaccessible", "Root"} {
		if i := slices.IndexFunc(slices.Concat(settings, jobs), func(s string) bool { return strings.HasPrefix(s, sandbox) }); i >= 0 {
			t.Errorf("%s would reach the jobs", slices.Concat(settings, jobs)[i])
		}
	}
}

func TestBothDaemonsReloadWithTheirService(t *testing.T) {
	for _, name := range []string{"rcd-agent.service", "rcd-serve.service"} {
		if _, settings := unit(t, name); !slices.Contains(settings, "ExecReload=/bin/kill -HUP $MAINPID") || !slices.Contains(settings, "Type=notify") {
			t.Errorf("%s cannot reload", name)
		}
	}
}
