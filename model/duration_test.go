package model

import (
	"testing"
	"time"
)

func TestFormatDuration(t *testing.T) {
	for d, want := range map[time.Duration]string{
		0: "0s", 300 * time.Millisecond: "300ms", 10 * time.Second: "10s", 90 * time.Second: "1m30s", 10 * time.Minute: "10m",
		time.Hour: "1h", 90 * time.Minute: "1h30m", time.Hour + 10*time.Second: "1h0m10s", 24 * time.Hour: "24h", 26 * time.Hour: "26h",
		48 * time.Hour: "2d", 49 * time.Hour: "49h", 2160 * time.Hour: "90d", -10 * time.Minute: "-10m",
	} {
		if got := FormatDuration(d); got != want {
			t.Errorf("%v: %q, want %q", d, got, want)
		}
	}
}

func TestParseDuration(t *testing.T) {
	const day = 24 * time.Hour
	for text, want := range map[string]time.Duration{
		"90s": 90 * time.Second, "-1s": -time.Second, "1h30m": 90 * time.Minute, "0d": 0, "2d": 2 * day, "1d12h": 36 * time.Hour, "3650d": 3650 * day,
		"1.5d": 36 * time.Hour, "-2d": -2 * day, "2 days": 2 * day, "2:00:00": 2 * time.Hour,
	} {
		if got, err := ParseDuration(text); err != nil || got != want {
			t.Errorf("%q: %v, %v, want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "d", "5", "1d-1h", "1d1d", "999999d", "60000d2562047h", "24:00"} {
		if got, err := ParseDuration(text); err == nil {
			t.Errorf("%q: %v, want an error", text, got)
		}
	}
}
