package admin

import "testing"

func TestOnlySettingsInBytesAcceptSizes(t *testing.T) {
	if got, err := ParseSetting("max_env_bytes", "32KB"); err != nil || got != int64(32<<10) {
		t.Errorf("max_env_bytes 32KB: %v, %v, want 32768", got, err)
	}
	for name, text := range map[string]string{"max_env_bytes": "32KX", "max_queued": "32KB"} {
		if got, err := ParseSetting(name, text); err == nil {
			t.Errorf("%s %s: %v, want an error", name, text, got)
		}
	}
}

func TestAFirstRetentionPeriodCountsAsLower(t *testing.T) {
	for _, c := range []struct {
		name          string
		before, after int64
		want          bool
	}{
		{"keep_results_ms", 0, 60_000, true},
		{"keep_results_ms", 120_000, 60_000, true},
		{"keep_results_ms", 60_000, 120_000, false},
		{"keep_results_ms", 60_000, 0, false},
		{"max_finished", 5, 0, true},
		{"max_finished", 0, 5, false},
	} {
		if got := Falls(c.name, c.before, c.after); got != c.want {
			t.Errorf("%s from %d to %d: %t, want %t", c.name, c.before, c.after, got, c.want)
		}
	}
}
