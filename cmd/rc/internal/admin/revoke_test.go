package admin

import (
	"strings"
	"testing"

	"rcd/wire"
)

func TestOnlyTheLastTokenOfAPersonFreesTheName(t *testing.T) {
	tokens := []wire.Token{
		{ID: "t-1", Name: "ann", Role: "client"}, {ID: "t-2", Name: "ann", Role: "admin"},
		{ID: "t-3", Name: "bob", Role: "client"}, {ID: "t-4", Name: "box", Role: "agent"},
	}
	for target, want := range map[string]string{"ann": "ann", "t-1": "", "t-3": "bob", "box": "", "eve": ""} {
		if got := NameWithoutTokens(tokens, target); got != want {
			t.Errorf("revoking %s frees %q, want %q", target, got, want)
		}
	}
}

func TestAJoinCodeThatOutlivesTheLastTokenIsFound(t *testing.T) {
	tokens := []wire.Token{
		{ID: "t-1", Name: "ann", Role: "client"}, {ID: "t-2", Name: "ann", Role: "client", Uses: 1},
		{ID: "t-3", Name: "bob", Role: "client"}, {ID: "t-4", Name: "bob", Role: "viewer"}, {ID: "t-5", Name: "bob", Role: "client", Uses: 1},
		{ID: "t-6", Name: "eve", Role: "client"},
	}
	for target, want := range map[string]string{"t-1": "ann", "t-2": "", "ann": "", "t-3": "", "t-6": ""} {
		if got := NameWithOnlyCodes(tokens, target); got != want {
			t.Errorf("revoking %s leaves only codes to %q, want %q", target, got, want)
		}
	}
}

func TestEachGroupOfARevokedNameGetsItsCommand(t *testing.T) {
	got := MembershipWarnings("ann", []wire.Group{
		{Name: "vision", Members: []string{"ann", "bob", "eve"}},
		{Name: "speech", Members: []string{"bob"}},
		{Name: "solo", Members: []string{"ann"}},
	})
	if len(got) != 2 || !strings.HasSuffix(got[0], "rc group set vision --remove ann") || !strings.HasSuffix(got[1], "rc group set solo --remove ann") {
		t.Errorf("got %q", got)
	}
}
