package gpus

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestTheDoctorWaitsForASlowDriverAndAdvisesPersistenceMode(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetInitTime(7 * time.Second) // longer than a check may take
	h := hostWithCUDA(t, d)
	out, err := h.RCD("agent", "doctor", "--config", h.Config, "-o", "json")
	type line struct{ Check, Status, Fix string }
	var lines []line
	advises := func(l line) bool {
		return l.Check == "driver" && l.Status == "warning" && strings.Contains(l.Fix, "persistence")
	}
	if err != nil || json.Unmarshal([]byte(out), &lines) != nil || !slices.ContainsFunc(lines, advises) {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestTheAgentWaitsForASlowDriver(t *testing.T) {
	t.Parallel()
	d := NewDriver(t)
	d.SetInitTime(40 * time.Second)
	h := Start(t, d, Options{})
	if out, err := h.RCD("agent", "devices", "--config", h.Config); err != nil || !strings.Contains(out, d.UUID(1)) {
		t.Errorf("rcd agent devices: %v\n%s", err, out)
	}
	h.WaitState("ready", "gpu0", "gpu1")
	h.MustRC("run", "--", "true")
}
