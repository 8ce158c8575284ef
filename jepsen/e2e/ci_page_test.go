package e2e

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

func TestTheStepsOfTheCIPageFetchReportsAndCancelTheirJob(t *testing.T) {
	t.Parallel()
	steps := regexp.MustCompile(`(?m)^[ -]+run: (.*)$`).FindAllStringSubmatch(page(t, "docs/run/scripts.md"), -1)
	if len(steps) != 2 {
		t.Fatalf("the page has the steps %q, want two", steps)
	}
	test, fetch := steps[0][1], steps[1][1]
	c := Start(t, bin, Options{Controllers: 1, Devices: 1})
	token := strings.TrimSpace(c.MustRC("token", "create", "--role", "client", "--name", "ci", "--ttl", "30d", "--secret"))
	dir := t.TempDir()
	start := func(name, step string) *exec.Cmd {
		t.Helper()
		cmd, _, _ := c.shell(t, dir, token, step)
		cmd.Env = append(cmd.Env, "NAME="+name)
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		return cmd
	}
	wantExit := func(cmd *exec.Cmd, want int) {
		t.Helper()
		err := cmd.Wait()
		if cmd.ProcessState.ExitCode() != want {
			t.Fatalf("%s: %v, want the exit code %d\n%s", cmd, err, want, cmd.Stderr)
		}
	}
	wantState := func(state string) {
		t.Helper()
		c.Eventually("a job in the state "+state, func() error {
			if jobs := c.MustRC("jobs", "--name", "ci-2-1", "--state", state, "-o", "name"); jobs == "" {
				return errors.New("no such job")
			}
			return nil
		})
	}

	filesIn(t, dir, map[string]string{"test.sh": "mkdir reports; echo failed > reports/junit.xml; exit 3"})
	wantExit(start("ci-1-1", test), 3)
	wantExit(start("ci-1-1", fetch), 0)
	if report, err := os.ReadFile(filepath.Join(dir, "reports", "junit.xml")); string(report) != "failed\n" {
		t.Errorf("the report is %q: %v", report, err)
	}

	filesIn(t, dir, map[string]string{"test.sh": "exec sleep 1000"})
	cancelled := start("ci-2-1", test)
	wantState("running")
	if err := cancelled.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	wantExit(cancelled, 130)
	wantState("killed")
}
