package diagnosis

import (
	"strings"
	"testing"
	"time"

	"rcd/wire"
)

func TestOnlyALongJobWithoutGPUMemoryGetsTheHint(t *testing.T) {
	start := time.Now()
	for _, c := range []struct {
		ran  time.Duration
		used *wire.Used
		want bool
	}{
		{30 * time.Second, &wire.Used{MeanGPUPercent: new(0)}, true},
		{29 * time.Second, &wire.Used{MeanGPUPercent: new(0)}, false},
		{time.Hour, &wire.Used{MeanGPUPercent: new(0), PeakGPUBytes: 1}, false},
		{time.Hour, &wire.Used{PeakHostBytes: 1}, false},        // not measured
		{time.Hour, &wire.Used{MeanGPUPercent: new(95)}, false}, // a GPU that reports no memory
	} {
		hint := UnusedGPUHint(&wire.Job{Kind: "job", StartedAt: &start, FinishedAt: new(start.Add(c.ran)), Used: c.used, Cards: []wire.Card{{CUDA: "12.8"}}})
		if strings.Contains(hint, "CUDA 12.8") != c.want {
			t.Errorf("%+v: got %q", c, hint)
		}
	}
}
