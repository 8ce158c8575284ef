package shim

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	poll "rcd/internal/testing/await"
	"rcd/model"
)

// mirrored returns a job whose project path is in a new directory with the given mode.
func mirrored(t *testing.T, mode os.FileMode, line string) (cfg Config, path string) {
	t.Helper()
	cfg, parent := asUser(t, job(t, line)), t.TempDir()
	user := cfg.Spec.User
	if err := errors.Join(os.Chown(parent, int(user.UID), int(user.GID)), os.Chmod(parent, mode)); err != nil {
		t.Fatal(err)
	}
	path = filepath.Join(parent, "project")
	cfg.Spec.Directory = cfg.Spec.Cwd
	cfg.Spec.Project = &Project{Mirror: model.Mirror{Path: path}, Program: "/bin/false"} // the installed rcd may be any version
	return cfg, path
}

func wantFileAndMessage(t *testing.T, h *Handle, cfg Config, message string) {
	t.Helper()
	if _, err := os.Stat(filepath.Join(cfg.Spec.Directory, "saved")); err != nil {
		t.Errorf("want the result in the job's directory: %v", err)
	}
	if all, _, _ := output(t, h); !strings.Contains(all, message) {
		t.Errorf("got %q, want it to contain %q", all, message)
	}
}

func TestAJobIsPausedAndRemountedWithoutItsAgent(t *testing.T) {
	cfg, path := mirrored(t, 0o755, `echo ready; until [ -e go ]; do :; done; touch $RC_MIRROR/saved`)
	h := start(t, cfg)
	pid := awaitOutput(t, h, 6).Job.PID
	letGo(h)
	t.Cleanup(func() { adopt(t, cfg) })
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	poll.True(t, "the job is paused", func() bool {
		stat, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
		return strings.Contains(string(stat), ") T ")
	})
	if err := errors.Join(os.WriteFile(cfg.Spec.Directory+"/go", nil, 0o644), os.MkdirAll(path, 0o755)); err != nil {
		t.Fatal(err)
	}
	h = adopt(t, cfg)
	wantEnd(t, await(t, h), model.EndExited, 0, "")
	wantFileAndMessage(t, h, cfg, "was remounted")
}

func TestAJobThatCannotBeRemountedGetsItsGracePeriod(t *testing.T) {
	cfg, path := mirrored(t, 0o755, `trap ': >saved; exit 0' TERM; echo ready; while :; do :; done`)
	h := start(t, cfg)
	awaitOutput(t, h, 6)
	if err := errors.Join(os.Remove(path), os.WriteFile(path, nil, 0o644)); err != nil {
		t.Fatal(err)
	}
	wantEnd(t, await(t, h), model.EndKilled, 0, killMountLost.Reason)
	wantFileAndMessage(t, h, cfg, "could not be remounted")
}

func TestAFailedWriteToACoveredDirectoryIsExplained(t *testing.T) {
	cfg, _ := mirrored(t, 0o777, `touch saved ../new`)
	h := start(t, cfg)
	wantEnd(t, await(t, h), model.EndExited, 1, "")
	wantFileAndMessage(t, h, cfg, "--no-mirror")
}

func TestAJobLeavesNoMountPointInAStickyDirectory(t *testing.T) {
	cfg, path := mirrored(t, os.ModeSticky|0o777, `touch saved; pwd`)
	h := start(t, cfg)
	wantEnd(t, await(t, h), model.EndExited, 0, "")
	wantFileAndMessage(t, h, cfg, path+"\n")
	if _, err := os.Lstat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("want no mount point: %v", err)
	}
}

func TestACommandInsideAJobReportsThatOnlyItLacksThePath(t *testing.T) {
	outer, path := mirrored(t, 0o755, "true")
	wantEnd(t, await(t, start(t, outer)), model.EndExited, 0, "")
	if err := errors.Join(os.Remove(path), os.WriteFile(path, nil, 0o644)); err != nil {
		t.Fatal(err)
	}
	inner, _ := mirrored(t, 0o755, "touch saved")
	inner.Spec.Project = outer.Spec.Project.Inherit(outer.Dir)
	inner.Spec.Project.Program = outer.Spec.Project.Program
	h := start(t, inner)
	wantEnd(t, await(t, h), model.EndExited, 0, "")
	wantFileAndMessage(t, h, inner, "cannot run at "+path)
}
