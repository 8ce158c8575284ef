package main

import (
	"strings"
	"testing"
)

func TestOnlyAPersonIsAskedBeforeANameInUseGetsAnotherToken(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		line, answer   string
		asked, created bool
	}{
		"yes":                  {"exec rc token create --role client --name ann", "y\n", true, true},
		"Enter":                {"exec rc token create --role admin --name ann", "\n", true, false},
		"a new name":           {"exec rc token create --role client --name bob", "n\n", false, true},
		"a host":               {"exec rc token create --role agent --name ann", "n\n", false, true},
		"--same-user":          {"exec rc token create --role client --name ann --same-user", "n\n", false, true},
		"script on a terminal": {"rc token create --role client --name ann; exit $?", "n\n", false, true},
	} {
		t.Run(name, func(t *testing.T) {
			screen, code := answerOnTerminal(t, c.line, c.answer)
			if strings.Contains(screen, "[y/N]") != c.asked || strings.Contains(screen, "rcj1_") != c.created || (code == 0) != c.created {
				t.Errorf("exit code %d, want asked=%v and created=%v:\n%s", code, c.asked, c.created, screen)
			}
		})
	}
}
