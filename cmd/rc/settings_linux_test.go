package main

import (
	"strings"
	"testing"
)

func TestOnlyAPersonIsAskedBeforeASettingDeletesJobs(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		line, answer   string
		asked, changed bool
	}{
		"yes":                  {"exec rc settings finished_age_ms 6m", "y\n", true, true},
		"Enter":                {"exec rc settings finished_age_ms 6m", "\n", true, false},
		"a higher value":       {"exec rc settings finished_age_ms 180d", "n\n", false, true},
		"another setting":      {"exec rc settings aging_ms 6m", "n\n", false, true},
		"--yes":                {"exec rc settings finished_age_ms 6m --yes", "n\n", false, true},
		"script on a terminal": {"rc settings finished_age_ms 6m; exit $?", "n\n", false, true},
	} {
		t.Run(name, func(t *testing.T) {
			screen, code := answerOnTerminal(t, c.line, c.answer)
			asked := strings.Contains(screen, "means minutes") && strings.Contains(screen, "[y/N]")
			if asked != c.asked || strings.Contains(screen, "SETTING") != c.changed || (code == 0) != c.changed {
				t.Errorf("exit code %d:\n%s", code, screen)
			}
		})
	}
}
