package web

import (
	"net/url"
	"strings"
	"testing"

	"rcd/internal/net/pki"
	"rcd/wire"
)

func TestTheSignInFormExplainsWhatWasPasted(t *testing.T) {
	api := &fakeAPI{bodies: lab(1, 1, 1)}
	api.bodies["/v1/whoami"] = wire.Whoami{Role: "caller"}
	b := open(t, api, true)
	code := pki.Invitation{Code: "secret", Addresses: []string{"gpu-1:7400"}}.String()
	for pasted, want := range map[string]string{
		code:               "rc login CODE",
		code[:20]:          "rc login CODE",
		"rc login " + code: "rc login CODE",
		"wrong":            "not valid",
		"“wröng” \u200b":   "not valid",
		"wr\x01ong":        "not valid",
		token:              "rc forward NAME",
	} {
		status, page := b.post("/sign-in", url.Values{"token": {pasted}, "next": {"/jobs/j-1"}})
		hasForm := strings.Contains(page, `name="next" value="/jobs/j-1"`)
		if status/100 != 4 || !hasForm || !strings.Contains(page, want) || strings.Contains(page, pasted) {
			t.Errorf("%q: want the form with %q and without the input, got %d\n%s", pasted, want, status, page)
		}
	}
}

func TestATokenIsAcceptedAsItIsPasted(t *testing.T) {
	for _, pasted := range []string{" " + token + "\n", "Bearer " + token, `export RC_TOKEN="` + token + `"`} {
		b := open(t, &fakeAPI{bodies: lab(1, 1, 1)}, true)
		if status, _ := b.post("/sign-in", url.Values{"token": {pasted}, "next": {"/jobs"}}); status != 200 {
			t.Errorf("%q: status %d, want 200", pasted, status)
		}
	}
}

func TestTheAddressOfAFormLeadsToItsPage(t *testing.T) {
	b := open(t, &fakeAPI{bodies: lab(1, 1, 1)}, true)
	b.shows("/sign-in", 401, `name="token"`)
	if status, page := b.post("/sign-in", url.Values{"token": {token}, "next": {"/sign-in"}}); status != 200 {
		t.Errorf("after the sign-in: status %d\n%s", status, page)
	}
	b.reads(map[string][]string{"/sign-in": {"Recent activity"}, "/sign-out": {"Recent activity"}, "/holds": {"Hold it"}, "/jobs/j-1/extend": {"train.py"}})
	b.shows("/jobs/j-1/nothing", 404)
}
