package shim

import (
	"maps"
	"testing"
	"time"

	"rcd/agent/container"
	"rcd/internal/jobenv/hostenv"
	"rcd/internal/jobenv/jaxalloc"
	"rcd/internal/jobenv/torchalloc"
	"rcd/model"
)

// wantKilledWithoutGrace starts a job that ignores SIGTERM and prints six bytes, and kills it for its
// GPU memory: alone, and after another kill.
func wantKilledWithoutGrace(t *testing.T, deaf func(*testing.T) Config) {
	abovePart := model.Kill{Reason: "too large", Cause: model.KillAbovePart}
	for name, c := range map[string]struct {
		earlier, want model.Kill
	}{
		"alone":         {want: abovePart},
		"during a kill": {earlier: model.Kill{Reason: "first"}, want: model.Kill{Reason: "first"}},
		"during a stop": {earlier: model.Kill{Reason: "preempted", Cause: model.KillPreempted}, want: abovePart},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := deaf(t)
			cfg.Spec.Grace = time.Hour
			h := start(t, cfg)
			awaitOutput(t, h, 6)
			if c.earlier.Reason != "" {
				h.Kill(c.earlier)
				for status := h.Status(); status.Killing.Reason == ""; {
					var err error
					if status, err = h.Wait(t.Context(), status); err != nil {
						t.Fatal(err)
					}
				}
			}
			h.Kill(abovePart)
			wantEnd(t, await(t, h), c.want.Cause.End(), 137, c.want.Reason)
		})
	}
}

func TestAJobAboveItsPartGetsNoGracePeriod(t *testing.T) {
	t.Parallel()
	wantKilledWithoutGrace(t, func(t *testing.T) Config { return acting(t, "deaf") })
}

func TestThePyTorchOfAnImageReadsTheOptionsOfTheJob(t *testing.T) {
	for inImage, want := range map[string]string{
		"PYTORCH_VERSION=2.8.0a0+5228986": "a:1", "PYTORCH_VERSION=2.10.0": "a:1,cap", "PYTORCH_CUDA_ALLOC_CONF=b:2": "a:1", "OTHER=1.0": "",
	} {
		env := map[string]string{torchalloc.MovedEnv: "PYTORCH_CUDA_ALLOC_CONF=a:1", torchalloc.Env: "a:1,cap"}
		followImageForPyTorch(env, container.Image{Env: []string{inImage}})
		if got := env["PYTORCH_CUDA_ALLOC_CONF"]; got != want {
			t.Errorf("with %s in the image: %q, want %q", inImage, got, want)
		}
	}
}

func TestJAXGetsOnlyTheVariableOfItsImage(t *testing.T) {
	withHosts := func(name string) map[string]string {
		env := map[string]string{name: "0.2"}
		hostenv.Defaults{name: "0.2"}.Record(env)
		return env
	}
	for inImage, want := range map[string]string{jaxalloc.Env: jaxalloc.Env, "OTHER": jaxalloc.OldEnv} {
		env := withHosts(jaxalloc.OldEnv)
		followImageForJAX(env, container.Image{Env: []string{inImage + "=0.9"}})
		if !maps.Equal(env, withHosts(want)) {
			t.Errorf("with %s in the image: %v, want only %s", inImage, env, want)
		}
	}
}
