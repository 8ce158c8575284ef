package human

import (
	"testing"
	"time"
)

func TestAge(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	for want, d := range map[string]time.Duration{
		"0s ago": 0, "59s ago": 59 * time.Second, "1m ago": 119 * time.Second, "5h ago": 5 * time.Hour, "2d ago": 50 * time.Hour,
		"in 3m": -3 * time.Minute,
	} {
		at := now.Add(-d)
		if got := Ago(&at, now); got != want {
			t.Errorf("%v: %q, want %q", d, got, want)
		}
	}
	if got := Ago(nil, now); got != "" {
		t.Errorf("no time: %q", got)
	}
}
