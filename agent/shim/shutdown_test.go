package shim

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"rcd/agent/proc"
	poll "rcd/internal/testing/await"
	"rcd/model"
)

// Files beside the directory of a job. The test creates the first, and the shim the second.
const (
	shutdownFile = "shutdown"
	askedFile    = "asked"
)

// shutdownByFile stands for systemd in a shim of this test binary.
func shutdownByFile() bool {
	dir := filepath.Dir(os.Getenv(jobDirName))
	_, err := os.Stat(filepath.Join(dir, shutdownFile))
	_ = os.WriteFile(filepath.Join(dir, askedFile), nil, 0o600)
	return err == nil
}

// startOnHost starts a job beside these files, and waits until it has printed "ready".
func startOnHost(t *testing.T, cfg Config) *Handle {
	t.Helper()
	cfg.Spec.Cwd = filepath.Dir(cfg.Dir)
	cfg.shimEnv = append(cfg.shimEnv, misbehaviourName+"=shutdown")
	h := start(t, cfg)
	if cfg.Spec.Kind != model.KindHold {
		awaitOutput(t, h, int64(len("ready\n")))
	}
	return h
}

func createBeside(t *testing.T, h *Handle, name string) {
	t.Helper()
	if err := os.WriteFile(filepath.Join(filepath.Dir(h.dir), name), nil, 0o600); err != nil {
		t.Fatal(err)
	}
}

func terminateShim(t *testing.T, h *Handle) {
	t.Helper()
	if err := proc.Signal(shimOf(h), unix.SIGTERM); err != nil {
		t.Fatal(err)
	}
}

func wantShutDown(t *testing.T, h *Handle, code int, stdout string) {
	t.Helper()
	r := await(t, h)
	wantEnd(t, r, model.EndKilled, code, KillShutdown.Reason)
	if _, got, _ := output(t, h); r.Origin != model.OriginHost || got != stdout {
		t.Errorf("origin %s, output %q; want the host, %q", r.Origin, got, stdout)
	}
}

const untilGo = "echo ready; until [ -e go ]; do sleep 0.05; done; "

func TestSIGTERMToAShimWithoutAShutdownLeavesItsJobAlone(t *testing.T) {
	t.Parallel()
	h := startOnHost(t, job(t, untilGo+"exit 7"))
	terminateShim(t, h)
	poll.NoError(t, "the shim has handled the signal", func() error {
		_, err := os.Stat(filepath.Join(filepath.Dir(h.dir), askedFile))
		return err
	})
	createBeside(t, h, "go")
	wantEnd(t, await(t, h), model.EndExited, 7, "")
}

func TestAJobThatExitsBeforeItsShimKnowsOfTheShutdownDoesNotSucceed(t *testing.T) {
	t.Parallel()
	h := startOnHost(t, job(t, `trap 'exit 0' TERM; (trap 'echo again' TERM; `+untilGo+`echo saved) & wait`))
	createBeside(t, h, shutdownFile)
	main := h.Status().Job
	if err := proc.Signal(main, unix.SIGTERM); err != nil {
		t.Fatal(err)
	}
	poll.True(t, "the main process has exited", func() bool { return !proc.Alive(main) })
	createBeside(t, h, "go")
	wantShutDown(t, h, 0, "ready\nsaved\n")
}

func TestSIGTERMToAShimDuringAShutdownEndsItsJobOrHold(t *testing.T) {
	t.Parallel()
	hold := config(t, nil)
	hold.Spec.Kind = model.KindHold
	for stdout, cfg := range map[string]Config{"ready\n": job(t, "echo ready; exec sleep 600"), "": hold} {
		cfg.Spec.Grace = 100 * time.Millisecond
		h := startOnHost(t, cfg)
		createBeside(t, h, shutdownFile)
		terminateShim(t, h)
		wantShutDown(t, h, 143, stdout)
	}
}

func TestAShutdownSparesTheWorkersOfAJobWhoseGraceSignalIsSIGTERM(t *testing.T) {
	t.Parallel()
	cfg := job(t, `sleep 600 & trap 'kill -USR2 $!; wait $! 2>&-; echo worker $?; exit 0' TERM; echo ready; wait`)
	cfg.Spec.Env[model.GraceSignalEnv] = "TERM@5m"
	h := startOnHost(t, cfg)
	createBeside(t, h, shutdownFile)
	h.Kill(KillShutdown)
	wantShutDown(t, h, 0, "ready\nworker 140\n")
}

func TestAShutdownSendsTheGraceSignalBeforeSIGTERM(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		request, atSignal string
		shutdown          bool
		stdout            string
	}{
		"the job saves and exits": {"USR1@5m", "echo saved; exit 0", true, "ready\nsaved\n"},
		"the job continues":       {"USR1@2s", "echo saved", true, "ready\nsaved\nterm\n"},
		"another kill by a host":  {"USR1@5m", "echo saved", false, "ready\nterm\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := job(t, `trap '`+c.atSignal+`' USR1; trap 'echo term; exit 0' TERM; `+untilGo)
			cfg.Spec.Env[model.GraceSignalEnv] = c.request
			h := startOnHost(t, cfg)
			if c.shutdown {
				createBeside(t, h, shutdownFile)
			}
			h.Kill(KillShutdown)
			wantShutDown(t, h, 0, c.stdout)
		})
	}
}
