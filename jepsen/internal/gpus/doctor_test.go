package gpus

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestTheDoctorNamesTheCauseAndFailsOnlyForAnError(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetNVLinks(0, 1)
	d.SetNVLinks(1, 0)
	h := hostWithCUDA(t, d)
	for _, step := range []struct {
		change func()
		check  string
		status string
		text   string
	}{
		{func() {}, "fabric", "ok", "2 GPUs"},
		{func() { d.SetFabric(0, FabricNotStarted, 0) }, "fabric", "error", "nvidia-fabricmanager"},
		{func() { d.SetFabric(0, NoFabric, 0); d.SetRecovery(1, 1, 0) }, "GPUs", "error", "gpu1 needs a reset"},
		{func() { d.SetModuleVersion("1.0") }, "driver", "error", "reload the module"},
	} {
		step.change()
		out, err := h.RCD("agent", "doctor", "--config", h.Config, "-o", "json")
		var lines []struct{ Check, Status, Text string }
		if json.Unmarshal([]byte(out), &lines) != nil || len(lines) != 14 || (err != nil) != (step.status == "error") {
			t.Fatalf("%s: %v\n%s", step.text, err, out)
		}
		for _, l := range lines {
			wrongResult := l.Check == step.check && (l.Status != step.status || !strings.Contains(l.Text, step.text))
			unrelatedError := l.Check != step.check && l.Status == "error"
			if wrongResult || unrelatedError {
				t.Errorf("%s: %+v", step.text, l)
			}
		}
	}
	out, _ := h.RCD("agent", "doctor", "--config", h.Config)
	for line := range strings.Lines(out) {
		if len(line) > 81 && !strings.Contains(line, "/") { // a path is not split
			t.Errorf("too wide: %s", line)
		}
	}
	t.Log("\n" + out)
}
