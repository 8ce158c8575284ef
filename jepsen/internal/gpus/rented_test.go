package gpus

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// inRentedContainer returns a prefix that runs the agent in its own PID namespace, without the
// capabilities that Docker drops by default.
func inRentedContainer(t *testing.T) []string {
	unshare, errUnshare := exec.LookPath("unshare")
	setpriv, errSetpriv := exec.LookPath("setpriv")
	if errUnshare != nil || errSetpriv != nil || exec.Command(unshare, "--pid", "--fork", "--mount-proc", "true").Run() != nil {
		t.Skip("needs a PID namespace")
	}
	const stopsOnTERM = `"$@" & trap 'kill -KILL $!' TERM; wait` // unshare ignores SIGTERM
	return []string{"/bin/sh", "-c", stopsOnTERM, "sh", unshare, "--pid", "--kill-child", "--mount-proc", setpriv, "--bounding-set", "-sys_admin,-sys_ptrace"}
}

func TestARentedContainerKeepsItsGPUBesideANotebook(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetCount(1)
	h := Start(t, d, Options{Prefix: inRentedContainer(t)})
	h.WaitState("ready", "gpu0")

	notebook := fmt.Sprintf("echo %d 420 >%s", 1<<30, filepath.Join(d.Dir, "gpu0/processes"))
	h.MustRC("run", "-d", "box:gpu0", "--", "sh", "-c", notebook)
	h.WaitState("ready", "gpu0")

	project := t.TempDir()
	for mirror, warnings := range map[bool]int{true: 1, false: 0} {
		config := fmt.Sprintf("defaults:\n  sync: .\n  mirror: %v\n  mirror-home: true\n", mirror)
		must(t, os.WriteFile(filepath.Join(project, ".rc.yaml"), []byte(config), 0o644))
		run := h.Command(t.Context(), "run", "-d", "box:gpu0", "--", "true")
		run.Dir = project
		out, err := run.CombinedOutput()
		t.Logf("mirror: %v\n%s", mirror, out)
		if text := string(out); err != nil || strings.Count(text, "cannot") != warnings || strings.Count(text, "set mirror: false") != warnings {
			t.Errorf("got %v, want success with %d warnings", err, warnings)
		}
	}
}
