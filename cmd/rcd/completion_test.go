package main

import (
	"strings"
	"testing"
)

func TestCommandsAndFlagsAreCompleted(t *testing.T) {
	for line, want := range map[string]string{
		"se":                        "secrets serve",
		"log ":                      "dump replay verify",
		"--log-level debug agent d": "devices doctor drain",
		"agent --con":               "--config", // of its default command
		"agent drain --ki":          "--kill",
		"serve --log-l":             "--log-level",
		"agent --config ":           "",
		"agent -c d":                "",
		"config check ":             "",
	} {
		var out strings.Builder
		code := complete(&out, strings.Split(line, " "))
		var words []string
		for line := range strings.Lines(out.String()) {
			word, _, _ := strings.Cut(line, "\t")
			words = append(words, word)
		}
		if got := strings.Join(words, " "); got != want || code != 0 {
			t.Errorf("rcd %s: got %q and code %d, want %q", line, got, code, want)
		}
	}
}
