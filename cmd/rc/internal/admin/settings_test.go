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
