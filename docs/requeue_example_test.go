package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"rcd/internal/testing/exe"
)

func TestTheExampleThatRequeuesItselfPausesAndGivesUp(t *testing.T) {
	page, err := os.ReadFile("reference/programs.md")
	if err != nil {
		t.Fatal(err)
	}
	script, dir := strings.Split(string(page), "```")[1], t.TempDir()
	for name, line := range map[string]string{"train.sh": "exit 7", "rc": "echo $1", "sleep": "echo pause"} {
		if err := exe.Write(filepath.Join(dir, name), "#!/bin/sh\n"+line+"\n"); err != nil {
			t.Fatal(err)
		}
	}
	for env, want := range map[string]string{
		"RC_ATTEMPT=1":                       "exec pause requeue",
		"RC_ATTEMPT=3":                       "exec",
		"RC_ATTEMPT=1 RC_STOP_FILE=train.sh": "exec",
	} {
		cmd := exec.Command("/bin/sh", "-c", script)
		cmd.Dir, cmd.Env = dir, append(strings.Fields(env), "PATH="+dir)
		out, _ := cmd.CombinedOutput()
		if got := strings.Join(strings.Fields(string(out)), " "); got != want || cmd.ProcessState.ExitCode() != 7 {
			t.Errorf("%s: %q with %s, want %q and the exit code 7", env, got, cmd.ProcessState, want)
		}
	}
}
