package auth

import (
	"log/slog"
	"testing"

	"rcd/fsm"
	"rcd/model"
)

func TestPastedTokensWorkAndExactOnesHavePriority(t *testing.T) {
	tokens, err := ParseTokens("ann:client,ann.:viewer,bob!:admin")
	if err != nil {
		t.Fatal(err)
	}
	access := NewAccess(tokens, fsm.New(fsm.Options{}).View, slog.New(slog.DiscardHandler))
	for secret, want := range map[string]model.Role{
		`"ann"`: model.RoleClient, "`ann`.": model.RoleClient, "ann.": model.RoleViewer, "bob!": model.RoleAdmin, "bob": 0, `""`: 0,
	} {
		if who, ok := access.Identify(secret); who.Role != want || ok != (want != 0) {
			t.Errorf("%s: got %v, %v", secret, who.Role, ok)
		}
	}
}
