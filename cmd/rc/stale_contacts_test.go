package main

import (
	"strings"
	"testing"
	"time"

	"rcd/cmd/rc/internal/cli/table"
	"rcd/wire"
)

func TestAContactThatIsNewerThanTheStaleStateIsExplained(t *testing.T) {
	now := time.Now()
	stale := &table.Output{Stale: func() (string, time.Duration, bool) { return "c2", 15 * time.Second, true }}
	for name, tt := range map[string]struct {
		out  *table.Output
		ago  time.Duration
		want bool
	}{
		"newer":         {stale, 0, true},
		"equally old":   {stale, 15 * time.Second, false},
		"current state": {&table.Output{}, 0, false},
	} {
		var said strings.Builder
		a := &app{stdout: tt.out, stderr: &said, now: func() time.Time { return now }}
		a.explainNewerContacts([]wire.Host{{Name: "box", LastContactAt: now.Add(-tt.ago)}})
		if strings.Contains(said.String(), "controller c2") != tt.want {
			t.Errorf("%s: got %q, want an explanation: %t", name, &said, tt.want)
		}
	}
}
