package array

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"rcd/wire"
)

func TestWithoutATerminalProgressIsAnOccasionalLineAfterAChange(t *testing.T) {
	var lines []string
	now := time.Unix(0, 0)
	f := &Follower{Now: func() time.Time { return now }, printed: now,
		Log: func(format string, args ...any) { lines = append(lines, fmt.Sprintf(format, args...)) }}
	for second := range 3600 { // a job ends each second, until one hangs
		now = time.Unix(int64(second), 0)
		ended := min(second, 70)
		f.reportProgress(&wire.Array{ID: "a-1", Size: 71, Succeeded: ended, Running: 71 - ended})
	}
	want := []string{"array a-1: 30 succeeded, 41 running", "array a-1: 60 succeeded, 11 running", "array a-1: 70 succeeded, 1 running"}
	if !slices.Equal(lines, want) {
		t.Errorf("%q", lines)
	}
}
