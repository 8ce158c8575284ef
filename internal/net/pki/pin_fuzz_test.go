package pki

import (
	"strings"
	"testing"
)

func FuzzParsePin(f *testing.F) {
	f.Add(" " + strings.Repeat("aB", 32) + "\n")
	f.Add("ab")
	f.Fuzz(func(t *testing.T, text string) {
		p, err := ParsePin(text)
		if err != nil {
			return
		}
		if again, err := ParsePin(p.String()); err != nil || again != p {
			t.Errorf("%q is %v, and then %v, %v", text, p, again, err)
		}
	})
}
