package gpus

import (
	"fmt"
	"strings"
	"testing"

	"rcd/agent/probe"
)

func TestPartsChangeUnderARunningJob(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	h := Start(t, d, Options{})
	h.waitAdvertised("gpu0", "gpu1")
	cuda := h.InstallCUDA(d)
	divide := func(parts int) {
		h.SetConfig(fmt.Sprintf("devices: [auto, {name: gpu1, parts: %d}]\nenv: {LD_LIBRARY_PATH: %q}", parts, cuda))
	}

	if !probe.SeesHostPIDs() { // the tests run in a container
		divide(2)
		h.RestartAgent()
		h.MustRC("run", "-d", "box:gpu1", "--", "true")
		if !strings.Contains(h.AgentLog(), "gpu1 is offered whole") {
			t.Error("the agent does not say why gpu1 stays whole")
		}
		return
	}

	divide(16)
	if out, err := h.RCD("config", "check", h.Config); err == nil || !strings.Contains(out, "set parts to 11 or less") {
		t.Errorf("config check with parts below 2 GiB: %v\n%s", err, out)
	}

	whole, release := h.startUntilReleased("gpu1", 0)
	divide(2)
	h.RestartAgent()
	h.Eventually("the size of a part", func() error {
		if got := h.Label("gpu1-2of2", "vram"); got != "11G" {
			return fmt.Errorf("vram is %q", got)
		}
		return nil
	})
	release()
	h.MustRC("wait", whole)
	h.waitAdvertised("gpu0", "gpu1-1of2", "gpu1-2of2")
	if got := h.MustRC("run", "-d", "box:gpu1-2of2", "--", "printenv", "RC_GPU_UUIDS"); got != d.UUID(1) {
		t.Errorf("a part has the GPU %q, want %s", got, d.UUID(1))
	}

	part, release := h.startUntilReleased("gpu1-1of2", 0)
	wantCUDA(h, "ok", "gpu0: allocated memory", "gpu1: ", "leased")
	wantContexts(t, d, 0)
	h.SetConfig(fmt.Sprintf("env: {LD_LIBRARY_PATH: %q}", cuda))
	h.RestartAgent()
	release()
	h.MustRC("wait", part)
	h.waitAdvertised("gpu0", "gpu1")

	divide(2)
	d.SetComputeMode(1, ExclusiveMode)
	wantCUDA(h, "warning", "gpu1: in exclusive compute mode", "nvidia-smi -c DEFAULT")
}
