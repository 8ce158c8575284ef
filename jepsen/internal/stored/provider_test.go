package stored

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

// The provider's address is fixed, because the archives bind each person to its URL.
const (
	providerAddress = "127.0.33.4:7433"
	providerURL     = "http://" + providerAddress
)

// provider is a mock OpenID Connect provider. It keeps no sessions, so it accepts the refresh tokens
// in an archive of any age.
type provider struct {
	key  *rsa.PrivateKey
	next chan string // the account that approves the next device flow
}

// startProvider waits until no other test uses the address.
func startProvider(t *testing.T) *provider {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	must(t, err)
	p := &provider{key: key, next: make(chan string, 1)}
	server := &httptest.Server{Config: &http.Server{Handler: p}}
	poll.NoError(t, "the provider's address", func() (err error) {
		server.Listener, err = net.Listen("tcp", providerAddress)
		return err
	})
	server.Start()
	t.Cleanup(server.Close)
	return p
}

var base64URL = base64.RawURLEncoding.EncodeToString

func (p *provider) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	type object = map[string]any
	var response object
	switch r.URL.Path {
	case "/.well-known/openid-configuration":
		response = object{
			"issuer": providerURL, "jwks_uri": providerURL + "/keys", "authorization_endpoint": providerURL + "/authorize",
			"token_endpoint": providerURL + "/token", "device_authorization_endpoint": providerURL + "/device",
		}
	case "/keys":
		response = object{"keys": []object{{"kty": "RSA", "kid": "1", "e": "AQAB", "n": base64URL(p.key.N.Bytes())}}}
	case "/device":
		response = object{"device_code": "grant-" + <-p.next, "user_code": "CODE", "verification_uri": providerURL, "interval": 1, "expires_in": 600}
	case "/token":
		grant := r.FormValue("device_code") + r.FormValue("refresh_token")
		account, valid := strings.CutPrefix(grant, "grant-")
		token, err := p.idToken(account)
		if !valid || err != nil {
			http.Error(w, "invalid grant", http.StatusBadRequest)
			return
		}
		response = object{"token_type": "Bearer", "access_token": "unused", "refresh_token": grant, "id_token": token}
	default:
		http.NotFound(w, r)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(response) // the client reports a broken connection
}

// idToken returns a signed ID token. The account NAME/2 is a different person with the same name.
func (p *provider) idToken(account string) (string, error) {
	name, _, _ := strings.Cut(account, "/")
	now := time.Now()
	claims := fmt.Appendf(nil, `{"iss": %q, "aud": "rc", "sub": %q, "name": %q, "groups": ["gpu"], "iat": %d, "exp": %d}`,
		providerURL, account, name, now.Unix(), now.Add(time.Hour).Unix())
	signed := base64URL([]byte(`{"alg": "RS256", "kid": "1"}`)) + "." + base64URL(claims)
	sum := sha256.Sum256([]byte(signed))
	signature, err := rsa.SignPKCS1v15(nil, p.key, crypto.SHA256, sum[:])
	return signed + "." + base64URL(signature), err
}
