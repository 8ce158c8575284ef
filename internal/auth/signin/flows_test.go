package signin

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"testing"

	"golang.org/x/oauth2"
)

// echoProvider returns a provider whose ID token is the authorization code that it was given.
func echoProvider(t *testing.T) *Provider {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprintf(w, `{"access_token":"access","id_token":%q}`, r.FormValue("code"))
	}))
	t.Cleanup(server.Close)
	endpoint := oauth2.Endpoint{AuthURL: server.URL, TokenURL: server.URL}
	return &Provider{url: server.URL, client: server.Client(), config: oauth2.Config{Endpoint: endpoint}}
}

// redirectOf returns the redirect URI and the state in the address of a sign-in page.
func redirectOf(t *testing.T, address string) (uri, state string) {
	t.Helper()
	page, err := url.Parse(address)
	if err != nil {
		t.Fatal(err)
	}
	return page.Query().Get("redirect_uri"), page.Query().Get("state")
}

func visit(t *testing.T, address string, wantStatus int) {
	t.Helper()
	resp, err := http.Get(address)
	if err != nil {
		t.Fatal(err)
	}
	_ = resp.Body.Close()
	if resp.StatusCode != wantStatus {
		t.Fatalf("%s: status %d, want %d", address, resp.StatusCode, wantStatus)
	}
}

func TestBrowserFlowIgnoresCallbacksWithoutItsState(t *testing.T) {
	tokens, err := echoProvider(t).WithBrowser(t.Context(), func(address string, _ int) {
		uri, state := redirectOf(t, address)
		for _, query := range []string{"code=foreign", "code=foreign&state=", "code=foreign&state=x" + state, "error=access_denied"} {
			visit(t, uri+"?"+query, http.StatusBadRequest)
		}
		visit(t, uri+"?code=own&state="+state, http.StatusOK)
	})
	if err != nil || tokens.ID != "own" {
		t.Errorf("got the ID token %q and error %v, want %q", tokens.ID, err, "own")
	}
}

func TestBrowserFlowAcceptsOnlyItsOwnIssuer(t *testing.T) {
	p := echoProvider(t)
	for issuer, wantErr := range map[string]bool{p.url: false, p.url + "/other": true} {
		_, err := p.WithBrowser(t.Context(), func(address string, _ int) {
			uri, state := redirectOf(t, address)
			visit(t, uri+"?code=own&state="+state+"&iss="+url.QueryEscape(issuer), http.StatusOK)
		})
		if (err != nil) != wantErr {
			t.Errorf("issuer %s: got %v, want an error: %t", issuer, err, wantErr)
		}
	}
}

func TestBusyRedirectPortsCauseAWarningAndARandomPort(t *testing.T) {
	busy := httptest.NewServer(http.NotFoundHandler())
	defer busy.Close()
	address, _ := busy.Listener.Addr().(*net.TCPAddr)
	warned := false
	p := Provider{Notify: func(string) { warned = true }}
	listener, err := p.listen([]int{address.Port})
	if err != nil || !warned {
		t.Fatalf("got error %v and warned=%t, want only a warning", err, warned)
	}
	_ = listener.Close()
}

func TestRevokeNeverContactsAnotherIssuer(t *testing.T) {
	other := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { t.Error("the other issuer received a request") }))
	defer other.Close()
	r := Record{URL: other.URL + "/former", Refresh: "secret"}
	if r.Revoke(t.Context(), &Issuer{URL: other.URL}) == nil {
		t.Error("got no error")
	}
}
