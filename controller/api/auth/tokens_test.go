package auth

import (
	"errors"
	"strings"
	"testing"

	"rcd/model"
)

func TestTokensRefused(t *testing.T) {
	for text, wantText := range map[string]string{
		"":                                    "no tokens",
		"  ":                                  "no tokens",
		"secret":                              "entry 1 has no role",
		"secret:client,":                      "entry 2 has no role",
		"a:client,:worker":                    "entry 2 has an empty token",
		"a:client,secret:root":                "entry 2 has an unknown role",
		"secret:":                             "entry 1 has an unknown role",
		"secret:Clients":                      "entry 1 has an unknown role",
		"a:client,secret:admin,secret:worker": "entries 2 and 3 have the same token",
		"sec ret:client":                      "entry 1 contains a space",
	} {
		tokens, err := ParseTokens(text)
		if !errors.Is(err, ErrBadTokens) || !strings.Contains(err.Error(), wantText) {
			t.Errorf("%q: %v", text, err)
		}
		if strings.Contains(err.Error(), "secret") {
			t.Errorf("%q: a token is shown in %v", text, err)
		}
		if _, ok := tokens.Identify("a"); ok {
			t.Errorf("%q: a rejected list accepts a token", text)
		}
	}
}

func TestTokensIdentify(t *testing.T) {
	tokens, err := ParseTokens("one:client, two:worker,co:lon:admin,four:worker")
	if err != nil {
		t.Fatal(err)
	}
	for secret, want := range map[string]Identity{
		"one":    {Role: model.RoleClient, Scope: "client:7692c3ad3540", listed: true},
		"two":    {Role: model.RoleAgent, Scope: "agent:3fc4ccfe7458", listed: true},
		"co:lon": {Role: model.RoleAdmin, Scope: "admin:d544d6095186", listed: true},
	} {
		if got, ok := tokens.Identify(secret); !ok || got != want {
			t.Errorf("%q is %+v, want %+v", secret, got, want)
		}
	}
	for _, secret := range []string{"", "on", "one ", "onee", "co", "co:lon:admin"} {
		if got, ok := tokens.Identify(secret); ok {
			t.Errorf("%q is identified as %+v", secret, got)
		}
	}
	if !tokens.Worker() {
		t.Error("no worker token")
	}
}
