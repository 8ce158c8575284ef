package describe

import (
	"strings"
	"testing"
	"time"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/wire"
)

func TestAJobEndsByTheDeadlineOfItsDrain(t *testing.T) {
	started := time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
	deadline := started.Add(20 * time.Minute)
	view := &wire.JobView{
		Job:   wire.Job{ID: "j-1", State: "running", DeviceID: "box:gpu0", StartedAt: &started, MaxRuntimeSeconds: 7200},
		Drain: &wire.JobDrain{EndsBy: &deadline},
	}
	if where, _ := State(view); !strings.Contains(where, "ends by "+human.LocalTime(deadline)) {
		t.Errorf("%q, want the deadline %v", where, deadline)
	}
}
