package shim

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"rcd/model"
)

var ctrlC = model.Kill{Reason: "cancelled", Cause: model.KillInterrupt}

// slowSave is a program whose save any further signal would end.
const slowSave = `import signal, sys, time
signal.signal(signal.SIGTERM, signal.default_int_handler)
try:
    print("ready", flush=True)
    time.sleep(600)
except KeyboardInterrupt:
    time.sleep(float(sys.argv[1]) if sys.argv[1:] else 0.5)
    print("saved")
`

// forwarder passes SIGINT on a little later, as uv does.
const forwarder = `import signal, subprocess, sys, time
signal.signal(signal.SIGINT, lambda *_: (time.sleep(0.2), child.send_signal(signal.SIGINT)))
child = subprocess.Popen(sys.argv[1:])
child.wait()
`

// saving returns a job that runs a script beside save.py and uv.
func saving(t *testing.T, script string) Config {
	t.Helper()
	cfg := config(t, []string{"/bin/sh", "run.sh"})
	cfg.Spec.Cwd, cfg.Spec.Grace = t.TempDir(), time.Minute
	for name, text := range map[string]string{"run.sh": "PATH=/usr/bin:/bin\n" + script, "save.py": slowSave, "uv": forwarder} {
		if err := os.WriteFile(filepath.Join(cfg.Spec.Cwd, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return cfg
}

func wantSaved(t *testing.T, h *Handle, kill model.Kill) {
	t.Helper()
	awaitOutput(t, h, int64(len("ready\n")))
	h.Kill(kill)
	r := await(t, h)
	if all, _, _ := output(t, h); r.End != model.EndKilled || !strings.HasSuffix(strings.TrimSpace(all), "saved") {
		t.Errorf("ended %s with %q, want a kill after the save", r.End, all)
	}
}

func TestAnInterruptedProgramSaves(t *testing.T) {
	for name, script := range map[string]string{
		"alone":             "exec python3 save.py",
		"in a script":       "sleep 600 & python3 save.py; echo next step",
		"in the background": "python3 save.py 2.5 & wait", // longer than stragglerGrace
		"below a forwarder": "python3 uv python3 save.py; echo next step",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			wantSaved(t, start(t, saving(t, script)), ctrlC)
		})
	}
}

func TestAProgramBelowAShellSavesOnATerminal(t *testing.T) {
	t.Parallel()
	for _, kill := range []model.Kill{ctrlC, {Reason: "cancelled"}} {
		wantSaved(t, start(t, on(t, model.StdioTTY, saving(t, "python3 save.py; echo next step"))), kill)
	}
}

func TestCtrlZDoesNotSuspendAJobForGood(t *testing.T) {
	t.Parallel()
	wantEnd(t, await(t, start(t, on(t, model.StdioTTY, job(t, "kill -TSTP 0; exit 3")))), model.EndExited, 3, "")
}

func TestAnInterruptHasAMinuteOrTheLongerGraceTime(t *testing.T) {
	for signal, want := range map[string]time.Duration{"": time.Minute, "TERM@5s": time.Minute, "USR1@2m": 2 * time.Minute, "TERM@1h": 5 * time.Minute} {
		spec := specOf("true")
		spec.Env[model.GraceSignalEnv] = signal
		if got := spec.graceTime(model.KillInterrupt); got != want {
			t.Errorf("%q: %v, want %v", signal, got, want)
		}
	}
}

func TestAnInterruptEndsWithTheStopThatItReplaces(t *testing.T) {
	t.Parallel()
	cfg := job(t, "trap 'echo warned' USR1; trap '' INT; echo ready; while :; do sleep 0.05; done")
	cfg.Spec.Env[model.GraceSignalEnv] = "USR1@3s"
	h := start(t, cfg)
	awaitOutput(t, h, int64(len("ready\n")))
	h.Kill(model.Kill{Reason: "preempted", Cause: model.KillPreempted})
	awaitOutput(t, h, int64(len("ready\nwarned\n")))
	h.Kill(ctrlC)
	wantEnd(t, await(t, h), model.EndKilled, 143, "cancelled")
}
