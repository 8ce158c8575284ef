package shim

import (
	"context"

	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rcd/agent/container"
	"rcd/agent/peruser"
	poll "rcd/internal/testing/await"
	"rcd/internal/testing/exe"
	"rcd/jepsen/image"
	"rcd/model"
)

// contained returns a config that runs the program of the test image. Its engine fails while the file
// broken exists.
func contained(t *testing.T, command ...string) (cfg Config, broken string) {
	t.Helper()
	name, engine := image.Make(t)
	broken = filepath.Join(t.TempDir(), "broken")
	docker := filepath.Join(t.TempDir(), "docker")
	script := fmt.Sprintf("#!/bin/sh\n[ ! -e %s ] || { echo Cannot connect >&2; exit 1; }\nexec %s \"$@\"\n", broken, engine.Program)
	if err := exe.Write(docker, script); err != nil {
		t.Fatal(err)
	}
	cfg = config(t, append([]string{"try"}, command...))
	cfg.Spec.Image, cfg.Spec.Env, cfg.Spec.Grace = name, nil, time.Second
	box := &container.Container{Engine: engine, Name: "rc-shim-" + strings.TrimPrefix(name, "rc-test-"), ImageTimeout: time.Minute}
	box.Engine.Program = docker
	cfg.Spec.Container = box
	t.Cleanup(func() {
		if err := (container.Container{Engine: engine, Name: box.Name}).Remove(context.Background()); err != nil {
			t.Error(err)
		}
	})
	return cfg, broken
}

func TestADeviceIsNotFreeUntilTheEngineConfirmsTheEnd(t *testing.T) {
	cfg, broken := contained(t, "signals", "1", "exit", "5")
	cfg.Spec.Container.Engine.Timeout = 10 * time.Second // the start of a container takes seconds on a busy machine
	h := start(t, cfg)
	awaitOutput(t, h, int64(len("ready\n")))
	if err := os.WriteFile(broken, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	h.Kill(model.Kill{Reason: "test"})
	r := await(t, h)
	if text := model.Details(r.Faults); r.End != model.EndKilled || r.ExitCode != nil || !strings.Contains(text, cfg.Spec.Container.Name) || !strings.Contains(text, "Cannot connect") {
		t.Errorf("%+v", r)
	}
	wantNobody(t, h) // the processes were killed nevertheless
}

func TestAJobKeepsItsExitCodeWhileTheEngineRestarts(t *testing.T) {
	cfg, broken := contained(t, "signals", "1", "exit", "5")
	h := start(t, cfg)
	awaitOutput(t, h, int64(len("ready\n")))
	if err := os.WriteFile(broken, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	h.Kill(model.Kill{Reason: "test"})
	poll.True(t, "the kill", func() bool { return h.Status().Killing.Reason != "" })
	if err := os.Remove(broken); err != nil {
		t.Fatal(err)
	}
	wantEnd(t, await(t, h), model.EndKilled, 5, "test")
}

// The engine must accept an ID of run_as: per-user, and a home directory that only this ID can enter.
func TestAContainerRunsWithTheIDOfACreatedAccount(t *testing.T) {
	cfg, _ := contained(t, "identity", "write", "file", "file", "/proc/self/status")
	cfg = asUser(t, cfg)
	const id = peruser.FirstID
	cfg.Spec.User.UID, cfg.Spec.User.GID, cfg.Spec.Home = id, id, cfg.Spec.Cwd
	if err := os.Chown(cfg.Spec.Home, id, id); err != nil {
		t.Fatal(err)
	}
	h := start(t, cfg)
	wantEnd(t, await(t, h), model.EndExited, 0, "")
	all, _, _ := output(t, h)
	if want := fmt.Sprint(id, " ", id, " [4713 ", id, "] ", cfg.Spec.Home); !strings.HasPrefix(all, want) {
		t.Errorf("got %q, want it to begin with %q", all, want)
	}
	if !strings.Contains(all, "Umask:\t0022") {
		t.Errorf("docs/reference/security.md names another umask than\n%s", all)
	}
	if _, err := os.Stat(filepath.Join(cfg.Spec.Home, "file")); err != nil {
		t.Error(err)
	}
}

func TestAnInterruptedProgramOutlivesItsWrapperInAContainer(t *testing.T) {
	cfg, _ := contained(t, "child", "save")
	wantSaved(t, start(t, cfg), ctrlC)
}

func TestAContainerAboveItsPartGetsNoGracePeriod(t *testing.T) {
	wantKilledWithoutGrace(t, func(t *testing.T) Config {
		cfg, _ := contained(t, "signals", "9")
		return cfg
	})
}
