package auth

import (
	"errors"
	"strings"
	"testing"
)

func FuzzParseTokens(f *testing.F) {
	for _, text := range []string{"a:admin, b:c:client", "a:admin,a:agent", "a b:client", ":"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		tokens, err := ParseTokens(text)
		if err != nil {
			if !errors.Is(err, ErrBadTokens) || len(tokens.list) > 0 {
				t.Errorf("%q: %d tokens and the error %v", text, len(tokens.list), err)
			}
			return
		}
		var entries []string
		for _, token := range tokens.list {
			entries = append(entries, token.secret+":"+token.identity.Role.String())
		}
		again, err := ParseTokens(strings.Join(entries, ","))
		if err != nil || len(again.list) != len(entries) {
			t.Fatalf("%q is %q, and then: %v", text, entries, err)
		}
		for i, token := range again.list {
			if was := tokens.list[i]; token.sum != was.sum || token.identity.Scope != was.identity.Scope {
				t.Errorf("%q: entry %d has changed", text, i+1)
			}
		}
	})
}
