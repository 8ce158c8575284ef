package gpus

import (
	"strings"
	"testing"
)

func TestAnH100MatchesTheSizeInItsName(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetModel("NVIDIA H100 80GB HBM3", 81559)
	h := Start(t, d, Options{})
	h.WaitState("ready", "gpu0", "gpu1")
	for selector, matches := range map[string]bool{"vram>=80G": true, "vram=80G": true, "vram>40G": true, "vram=81559M": true, "vram<80G": false, "vram>80G": false} {
		if _, stderr, code := h.RC("run", "--select", selector, "--", "true"); (code == 0) != matches || (!matches && !strings.Contains(stderr, "no registered device matches")) {
			t.Errorf("%s: exit code %d, %s", selector, code, stderr)
		}
	}
}
