package idtoken

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/coreos/go-oidc/v3/oidc/oidctest"

	"rcd/controller/api"
	"rcd/model"
	"rcd/wire"
)

// serveIssuer starts an issuer whose UserInfo endpoint echoes the access token as its response.
func serveIssuer(t *testing.T, key *ecdsa.PrivateKey) (*httptest.Server, *model.Issuer) {
	mux := http.NewServeMux()
	mux.Handle("/keys", &oidctest.Server{PublicKeys: []oidctest.PublicKey{{PublicKey: key.Public(), KeyID: "k", Algorithm: "ES256"}}})
	mux.HandleFunc("/.well-known/", func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprintf(w, `{"issuer":"%s","jwks_uri":"%[1]s/keys","userinfo_endpoint":"%[1]s/info","id_token_signing_alg_values_supported":["ES256","none"]}`, "https://"+r.Host)
	})
	mux.HandleFunc("/info", func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
	})
	server := httptest.NewTLSServer(mux)
	t.Cleanup(server.Close)
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	return server, &model.Issuer{URL: server.URL, Client: "rc", NameClaim: "name", CA: string(ca)}
}

func TestEachRuleForAnIDToken(t *testing.T) {
	key, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	other, _ := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	server, issuer := serveIssuer(t, key)
	at := func(d time.Duration) string { return fmt.Sprint(time.Now().Add(d).Unix()) }
	payload := func(change string) string {
		var c claims
		_ = json.Unmarshal([]byte(`{"iss":"`+issuer.URL+`","aud":"rc","sub":"1","name":"ann","groups":["gpu"],"iat":`+at(0)+`,"exp":`+at(time.Hour)+change+`}`), &c)
		text, _ := json.Marshal(c)
		return string(text)
	}
	signed := func(change string) string { return oidctest.SignIDToken(key, "k", "ES256", payload(change)) }
	forged, encode := oidctest.SignIDToken(other, "k", "ES256", payload("")), base64.RawURLEncoding.EncodeToString
	var v Verifier
	for i, c := range []struct{ token, info, want string }{
		{signed(""), "", "ann [groups=gpu] <nil>"},
		{signed(`,"realm":{"roles":"x"},"groups":[true,7]`), "", "ann [groups=true groups=7 realm.roles=x] <nil>"},
		{forged, "", "signature"},
		{encode([]byte(`{"alg":"none"}`)) + "." + encode([]byte(payload(""))) + ".", "", "algorithm"},
		{signed(`,"iss":"https://other.test"`), "", "different provider"},
		{signed(`,"aud":"wiki"`), "", "expected audience"},
		{signed(`,"aud":["rc","wiki"]`), "", "not issued to the client"},
		{signed(`,"azp":"wiki"`), "", "not issued to the client"},
		{signed(`,"aud":["rc","wiki"],"azp":"rc"`), "", "<nil>"},
		{signed(`,"exp":` + at(-time.Minute)), "", "expired"},
		{signed(`,"nbf":` + at(time.Hour)), "", "nbf"},
		{signed(`,"iat":` + at(time.Hour)), "", "future"},
		{signed(`,"iat":` + at(-13*time.Hour)), "", "12 hours"},
		{signed(`,"sub":""`), "", "no subject"},
		{signed(`,"at_hash":"other"`), "", "not issued with it"},
		{signed(`,"events":{}`), "", "logout token"},
		{signed(`,"name":null`), "", "no single name"},
		{signed(`,"name":null`), `,"name":"bob","groups":"admin"`, "bob [groups=gpu] <nil>"},
		{signed(`,"name":null`), `,"name":"bob","sub":"2"`, "another subject"},
		{signed(`,"groups":null`), "", "ann [] <nil>"},
		{signed(`,"groups":null,"hasgroups":true`), "", "too many"},
		{signed(`,"groups":null,"_claim_names":{"groups":"s"},"_claim_sources":{"s":{}}`), "", "too many"},
		{signed(`,"name":"a@b","email":"a@b","email_verified":false`), "", "not verified"},
		{signed(`,"name":"a@b","email":"a@b"`), `,"email":"c@b","email_verified":true`, "not verified"},
		{signed(`,"name":"a@b","email":"a@b","email_verified":true`), "", "a@b [groups=gpu] <nil>"},
	} {
		out, err := v.Verify(t.Context(), issuer, wire.SignInRequest{IDToken: c.token, AccessToken: `{"sub":"1"` + c.info + "}"}, []string{"groups", "realm.roles"})
		if got := fmt.Sprintln(out.Name, out.Values, err); !strings.Contains(got, c.want) || errors.Is(err, api.ErrIssuerUnavailable) {
			t.Errorf("case %d: got %s, want %s", i, got, c.want)
		}
	}
	for change, want := range map[string]error{
		``:                                nil,
		`,"groups":[]`:                    nil,
		`,"groups":null`:                  api.ErrAccessTokenNeeded,
		`,"groups":null,"hasgroups":true`: api.ErrAccessTokenNeeded,
		`,"name":null`:                    api.ErrAccessTokenNeeded,
		`,"name":"a@b","email":"a@b"`:     api.ErrAccessTokenNeeded,
	} {
		if _, err := v.Verify(t.Context(), issuer, wire.SignInRequest{IDToken: signed(change)}, []string{"groups"}); !errors.Is(err, want) {
			t.Errorf("claims %q without an access token: got %v, want %v", change, err, want)
		}
	}
	for url, want := range map[string]string{issuer.URL: "certificate", "http://id.test": "https://"} {
		if err := v.Check(t.Context(), &model.Issuer{URL: url}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s without a CA: %v", url, err)
		}
	}
	server.Close()
	if _, err := v.Verify(t.Context(), issuer, wire.SignInRequest{IDToken: forged}, nil); !errors.Is(err, api.ErrIssuerUnavailable) {
		t.Errorf("an unknown key while the issuer is down: %v", err)
	}
}
