package main

import (
	"strings"
	"testing"
)

func TestTheHintForACodeNamesTheCommandOfItsRole(t *testing.T) {
	for role, want := range map[string]string{"agent": "rcd init", "controller": "rcd init", "client": "rc login", "admin": "rc login"} {
		if got := (&tokenCreateCmd{Role: role, Name: "x"}).hint(); !strings.HasSuffix(got, want+" CODE") {
			t.Errorf("%s: got %q, want %s", role, got, want)
		}
	}
}
