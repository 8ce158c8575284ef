package doctor

import (
	"testing"

	"rcd/agent/container"
	"rcd/jepsen/image"
)

func TestTheDoctorStartsAContainer(t *testing.T) {
	_, engine := image.Make(t)
	want(t, "a working engine", trialLine(t.Context(), container.Trial{Engine: engine}, "engine"), OK, "a test container started")
	want(t, "a wrong option", trialLine(t.Context(), container.Trial{Engine: engine, Options: []string{"--no-such-option"}}, "engine"), Warning, "container_options")
	want(t, "a GPU that the engine cannot give", trialLine(t.Context(), container.Trial{Engine: engine, GPUs: []string{"GPU-none"}}, "engine"), Warning, "do not run")
}
