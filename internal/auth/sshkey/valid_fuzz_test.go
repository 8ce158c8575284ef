package sshkey

import (
	"strings"
	"testing"
	"unicode"
)

// A key becomes a line of a file of OpenSSH, so it must not add a line or an option.
func FuzzAValidKeyIsTwoWords(f *testing.F) {
	f.Add(kind + " AAAA")
	f.Add(kind + " AAAA\nAAAA")
	f.Fuzz(func(t *testing.T, text string) {
		if words := strings.Split(text, " "); Valid(text) && (len(words) != 2 || words[0] != kind || strings.ContainsFunc(text, unicode.IsControl)) {
			t.Errorf("%q is valid", text)
		}
	})
}
