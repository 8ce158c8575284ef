package shim

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"rcd/agent/proc"
	"rcd/internal/testing/exe"
	"rcd/model"
)

// The executable may have been replaced under a running agent. The new shim may then send messages
// that the agent does not know.
func TestAShimWithAnUnknownMessageDoesNotBlockTheStart(t *testing.T) {
	t.Parallel()
	for name, begins := range map[string]bool{"begun": true, "not begun": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := job(t, "true")
			pid := filepath.Join(t.TempDir(), "pid")
			script := "#!/bin/sh\necho $$ > " + pid + "\n"
			if begins {
				script += "echo > " + filepath.Join(cfg.Dir, processName) + "\n"
			}
			cfg.Exec = filepath.Join(t.TempDir(), "rcd")
			if err := exe.Write(cfg.Exec, script+"echo 'an unknown message' >&3\nexec sleep 60\n"); err != nil {
				t.Fatal(err)
			}
			over := make(chan error, 1)
			go func() { _, err := Start(cfg); over <- err }()
			select {
			case err := <-over:
				if err == nil {
					t.Error("no error")
				}
			case <-time.After(waitTimeout):
				t.Error("the start waits until the shim exits")
			}
			shim := childIn(t, pid)
			if alive := proc.Alive(shim); alive != begins {
				t.Errorf("started %v, running %v: a job must not start after its start has failed", begins, alive)
			}
			if proc.Alive(shim) {
				_ = endChild(shim.PID)
			}
		})
	}
}

func TestAJobIsNotLostWhenItsShimIsLate(t *testing.T) {
	t.Parallel()
	cfg := job(t, "exit 7")
	cfg.shimEnv = append(cfg.shimEnv, misbehaviourName+"=late go")
	h := start(t, cfg) // returns after startTimeout
	if phase := h.Status().Phase; phase != Starting {
		t.Fatalf("phase %s before the shim did anything", phase)
	}
	if h.endIfDead(t.Context()) {
		t.Error("the job was ended before its shim had the lock")
	}
	if err := os.WriteFile(filepath.Join(cfg.Dir, "go"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	wantEnd(t, await(t, h), model.EndExited, 7, "")
}

// childIn returns the process whose PID is in a file, zero if it has ended.
func childIn(t *testing.T, path string) proc.ID {
	t.Helper()
	raw, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	pid, err := strconv.Atoi(strings.TrimSpace(string(raw)))
	if err != nil {
		t.Fatal(err)
	}
	id, err := proc.Identify(pid)
	if err != nil {
		return proc.ID{}
	}
	return id
}

// TestAnOlderShimRejectsAnOptionThatItDoesNotKnow: the installed program can be older than the running agent.
func TestAnOlderShimRejectsAnOptionThatItDoesNotKnow(t *testing.T) {
	t.Parallel()
	later := struct {
		order
		New string `cbor:"99,keyasint"`
	}{order{Spec: specOf("true"), Mark: "M"}, "option"}
	dir := t.TempDir()
	if err := writeRecord(dir, specName, kindSpec, later, once); err != nil {
		t.Fatal(err)
	}
	if _, err := prepare(dir, nil); !errors.Is(err, errNewerAgent) {
		t.Errorf("the shim starts: %v", err)
	}
	if spec, err := Load(dir); err != nil || spec.Job != 7 { // an agent that takes the job over
		t.Errorf("%+v, %v", spec, err)
	}
}
