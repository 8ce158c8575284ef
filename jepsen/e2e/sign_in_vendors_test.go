package e2e

import (
	"cmp"
	"context"
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

type claimSet = map[string]any

// vendor simulates the ways in which real identity providers differ.
type vendor struct {
	path          string // of the issuer URL
	scopes        string // all others are refused
	secret        string
	redirects     []string // nil accepts any port
	deviceField   string   // name of the verification address; "" refuses the device flow
	noRevocation  bool
	offlineDenied bool // the user lacks Keycloak's offline_access role
	thin          bool // groups need their scope, and like email_verified are only in UserInfo
	accounts      map[string]claimSet

	server *httptest.Server
	key    *rsa.PrivateKey
	mu     sync.Mutex            // guards grants
	grants map[string]url.Values // authorization requests, by the text that serves as code and as token
}

func (v *vendor) start(t *testing.T) {
	var err error
	if v.key, err = rsa.GenerateKey(rand.Reader, 2048); err != nil {
		t.Fatal(err)
	}
	v.grants = map[string]url.Values{}
	v.server = httptest.NewTLSServer(v)
	t.Cleanup(v.server.Close)
}

func (v *vendor) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	v.mu.Lock()
	defer v.mu.Unlock()
	body := v.respond(r)
	w.Header().Set("Content-Type", "application/json")
	if location, ok := body["location"].(string); ok {
		http.Redirect(w, r, location, http.StatusFound)
	} else if body["error"] != nil {
		w.WriteHeader(http.StatusBadRequest)
	}
	_ = json.NewEncoder(w).Encode(body)
}

func (v *vendor) respond(r *http.Request) claimSet {
	for scope := range strings.FieldsSeq(r.FormValue("scope")) {
		if !slices.Contains(strings.Fields(v.scopes), scope) {
			return claimSet{"error": "invalid_scope"}
		}
	}
	origin, code := "https://"+r.Host, rand.Text()
	switch r.URL.Path {
	case v.path + "/.well-known/openid-configuration":
		found := claimSet{
			"issuer": origin + v.path, "scopes_supported": strings.Fields(v.scopes), "jwks_uri": origin + "/keys",
			"authorization_endpoint": origin + "/authorize", "device_authorization_endpoint": origin + "/device",
			"token_endpoint": origin + "/token", "userinfo_endpoint": origin + "/userinfo",
		}
		if !v.noRevocation {
			found["revocation_endpoint"] = origin + "/revoke"
		}
		return found
	case "/keys":
		return claimSet{"keys": []claimSet{{"kty": "RSA", "e": "AQAB", "n": base64.RawURLEncoding.EncodeToString(v.key.N.Bytes())}}}
	case "/authorize":
		if v.redirects != nil && !slices.Contains(v.redirects, r.FormValue("redirect_uri")) {
			return claimSet{"error": "invalid_request"}
		}
		v.grants[code] = r.Form
		return claimSet{"location": r.FormValue("redirect_uri") + "?code=" + code + "&state=" + r.FormValue("state")}
	case "/device":
		if v.deviceField == "" {
			return claimSet{"error": "invalid_client", "error_description": "Invalid client type."}
		}
		v.grants[code] = r.Form
		return claimSet{"device_code": code, "user_code": "ABCD", "interval": 1, v.deviceField: origin + "/confirm?code=" + code}
	case "/confirm":
		v.grants[r.FormValue("code")].Set("account", r.FormValue("account"))
		return nil
	case "/token":
		return v.tokens(r, origin+v.path)
	case "/userinfo":
		return v.claims(v.grants[strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer ")])
	case "/revoke":
		delete(v.grants, r.FormValue("token"))
		return nil
	}
	return claimSet{"error": "not_found"}
}

func (v *vendor) claims(grant url.Values) claimSet {
	claims := claimSet{"sub": grant.Get("account")}
	maps.Copy(claims, v.accounts[grant.Get("account")])
	if v.thin && !strings.Contains(grant.Get("scope"), "groups") {
		delete(claims, "groups")
	}
	return claims
}

func (v *vendor) tokens(r *http.Request, issuer string) claimSet {
	code := cmp.Or(r.FormValue("code"), r.FormValue("device_code"), r.FormValue("refresh_token"))
	grant := v.grants[code]
	switch {
	case r.FormValue("client_secret") != v.secret:
		return claimSet{"error": "invalid_request", "error_description": "client_secret is missing."}
	case grant == nil:
		return claimSet{"error": "invalid_grant"}
	case !grant.Has("account"):
		return claimSet{"error": "authorization_pending"}
	case v.offlineDenied && strings.Contains(grant.Get("scope"), "offline_access"):
		return claimSet{"error": "not_allowed"}
	}
	claims := v.claims(grant)
	if v.thin {
		delete(claims, "groups")
		delete(claims, "email_verified")
	}
	maps.Copy(claims, claimSet{"iss": issuer, "aud": grant.Get("client_id"), "iat": time.Now().Unix(), "exp": time.Now().Add(time.Hour).Unix()})
	payload, _ := json.Marshal(claims)
	encode := base64.RawURLEncoding.EncodeToString
	signed := encode([]byte(`{"alg":"RS256"}`)) + "." + encode(payload)
	sum := sha256.Sum256([]byte(signed))
	signature, err := rsa.SignPKCS1v15(nil, v.key, crypto.SHA256, sum[:])
	if err != nil {
		return claimSet{"error": err.Error()}
	}
	return claimSet{"id_token": signed + "." + encode(signature), "access_token": code, "refresh_token": code}
}

func (v *vendor) grantCount() int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return len(v.grants)
}

func (v *vendor) visit(_ context.Context, page, account string) error {
	resp, err := v.server.Client().Get(page + "&account=" + account)
	if err != nil {
		return err
	}
	_ = resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: status %d", page, resp.StatusCode)
	}
	return nil
}
