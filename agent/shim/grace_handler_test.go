package shim

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/container"
	"rcd/agent/proc"
	"rcd/internal/testing/exe"
	"rcd/internal/testing/frameworks"
	"rcd/model"
)

func TestAWarningWaitsForAHandlerAndSparesTheWrapper(t *testing.T) {
	t.Parallel()
	// The warning is due at the start, before the trap exists.
	cfg := job(t, `sleep 0.1; sh -c 'trap "echo saved; exit 0" USR1; while :; do sleep 0.02; done'; echo wrapper $?`)
	cfg.Spec.MaxRuntimeS, cfg.Spec.Env[model.GraceSignalEnv] = 50, "USR1@1h"
	h := start(t, cfg)
	wantEnd(t, await(t, h), model.EndExited, 0, "")
	if all, _, _ := output(t, h); all != "saved\nwrapper 0\n" {
		t.Errorf("output %q", all)
	}
}

func TestAJobWithoutAHandlerRunsUntilItsLimit(t *testing.T) {
	t.Parallel()
	cfg := job(t, `sleep 60; echo early`)
	cfg.Spec.MaxRuntimeS, cfg.Spec.Env[model.GraceSignalEnv] = 1, "TERM@30s"
	wantEnd(t, await(t, start(t, cfg)), model.EndTimedOut, 143, "max_runtime exceeded (1s); SIGTERM was not sent because no process had a handler for it")
}

func TestOnlyAMissingHandlerRepeatsAWarning(t *testing.T) {
	for err, again := range map[error]bool{proc.ErrNoHandler: true, nil: false, errors.New("refused"): false} {
		synctest.Test(t, func(t *testing.T) {
			w := &warning{timer: newWatchdog(0), log: slog.New(slog.DiscardHandler)}
			defer w.timer.Stop()
			w.send(func(unix.Signal) error { return err })
			if _, ok := fires(w); ok != again || (w.explain(model.Kill{}).Reason != "") != again {
				t.Errorf("after %v: repeated: %v, reason %q", err, ok, w.explain(model.Kill{}).Reason)
			}
		})
	}
}

func TestAContainerIsNotWarnedBeforeItsProgramHasStarted(t *testing.T) {
	engine := filepath.Join(t.TempDir(), "docker")
	if err := exe.Write(engine, "#!/bin/sh\n[ $1 = kill ] && echo \"$@\" >>\"$0.kills\" || cat \"$0.state\"\n"); err != nil {
		t.Fatal(err)
	}
	s := &supervisor{}
	s.order.Spec.Container = &container.Container{Engine: container.Engine{Program: engine, Timeout: time.Minute}, Name: "box"}
	attempt := func(state string) error {
		if err := os.WriteFile(engine+".state", []byte(state), 0o600); err != nil {
			t.Fatal(err)
		}
		return s.signal(proc.ID{}, unix.SIGUSR1)
	}
	const started = `{"StartedAt":"2026-03-01T12:00:00Z"}`
	if err := attempt("{}"); !errors.Is(err, proc.ErrNoHandler) || !s.containerStarted.IsZero() {
		t.Errorf("before the start: %v", err)
	}
	if err := attempt(started); !errors.Is(err, proc.ErrNoHandler) || s.containerStarted.IsZero() {
		t.Errorf("at the start: %v", err)
	}
	s.containerStarted = s.containerStarted.Add(-handlerPause)
	if err := attempt(started); err != nil {
		t.Errorf("at the next attempt: %v", err)
	}
	if kills, _ := os.ReadFile(engine + ".kills"); string(kills) != "kill --signal 10 box\n" {
		t.Errorf("the engine has received %q", kills)
	}
}

func TestPyTorchWritesItsCheckpointAfterAWarning(t *testing.T) {
	python := frameworks.Python(t)
	train, err := filepath.Abs("testdata/train.py")
	if err != nil {
		t.Fatal(err)
	}
	const torchrun = `torchrun --standalone --nproc-per-node=2 "$TRAIN"`
	for name, c := range map[string]struct {
		script, signal string
		ranks          int
	}{
		"wrapper":              {`"$PYTHON" "$TRAIN" fork`, "USR1", 1},
		"wrapper with a trap":  {`trap 'echo exit >&2' EXIT; set -o pipefail; "$PYTHON" "$TRAIN" fork | tee log`, "TERM", 1},
		"spawned workers":      {`"$PYTHON" "$TRAIN" spawn`, "TERM", 1},
		"uv":                   {`uv run --no-project --no-cache --python "$PYTHON" "$TRAIN" fork`, "USR1", 1},
		"accelerate":           {`accelerate launch --cpu "$TRAIN" fork`, "TERM", 1},
		"torchrun with USR1":   {torchrun + " fork", "USR1", 2},
		"torchrun with TERM":   {torchrun + " fork", "TERM", 2},
		"torchrun and timeout": {"timeout 1h " + torchrun + " fork", "INT", 2},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			cfg := config(t, []string{"bash", "-c", c.script + "; echo wrapper $?"})
			cfg.Spec.Cwd, cfg.Spec.MaxRuntimeS = dir, 3600
			env := cfg.Spec.Env
			env["PYTHON"], env["TRAIN"], env["SIGNAL"], env["GLOO_SOCKET_IFNAME"] = python, train, c.signal, "lo"
			env[model.GraceSignalEnv] = c.signal + "@59m40s" // after 20 s, when the training runs
			h := start(t, cfg)
			r := await(t, h)
			all, stdout, _ := output(t, h)
			want := strings.Join(slices.Repeat([]string{"saved after 1 signal\n"}, c.ranks), "") + "wrapper 0\n"
			if _, err := os.Stat(filepath.Join(dir, "checkpoint.pt")); err != nil || stdout != want {
				t.Errorf("checkpoint: %v; output:\n%s", err, all)
			}
			wantEnd(t, r, model.EndExited, 0, "")
		})
	}
}
