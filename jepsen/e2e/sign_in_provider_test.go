package e2e

import (
	"context"
	"encoding/pem"
	"errors"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/zitadel/oidc/v3/example/server/exampleop"
	"github.com/zitadel/oidc/v3/example/server/storage"
	"github.com/zitadel/oidc/v3/pkg/oidc"
	"github.com/zitadel/oidc/v3/pkg/op"
)

// provider is the example provider of zitadel/oidc, with a private CA, the device flow and groups.
type provider struct {
	*storage.Storage
	server        *httptest.Server
	refreshes     atomic.Int32
	down, removed atomic.Bool
}

// anyPerson has an account for each name. NAME/2 is a second one with the same name.
type anyPerson struct{}

func (anyPerson) GetUserByID(id string) *storage.User {
	name, _, _ := strings.Cut(id, "/")
	return &storage.User{ID: id, Username: name}
}
func (p anyPerson) GetUserByUsername(id string) *storage.User { return p.GetUserByID(id) }
func (anyPerson) ExampleClientID() string                     { return "service" }

type deviceClient struct{ op.Client }

func (c deviceClient) GrantTypes() []oidc.GrantType {
	return append(c.Client.GrantTypes(), oidc.GrantTypeDeviceCode)
}

func (p *provider) GetClientByClientID(ctx context.Context, id string) (op.Client, error) {
	c, err := p.Storage.GetClientByClientID(ctx, id)
	return deviceClient{c}, err
}

func (p *provider) SetUserinfoFromToken(ctx context.Context, info *oidc.UserInfo, token, subject, origin string) error {
	if subject != "visitor" {
		info.AppendClaims("groups", []string{"gpu", "vision"})
	}
	return p.Storage.SetUserinfoFromToken(ctx, info, token, subject, origin)
}

func (p *provider) TokenRequestByRefreshToken(ctx context.Context, token string) (op.RefreshTokenRequest, error) {
	p.refreshes.Add(1)
	if p.removed.Load() {
		return nil, errors.New("no such user")
	}
	return p.Storage.TokenRequestByRefreshToken(ctx, token)
}

func startProvider(t *testing.T) (p *provider, ca string) {
	clients := map[string]*storage.Client{"rc": storage.NativeClient("rc", "http://127.0.0.1/callback")}
	p = &provider{Storage: storage.NewStorageWithClients(anyPerson{}, clients), server: httptest.NewUnstartedServer(nil)}
	handler := exampleop.SetupServer("https://"+p.server.Listener.Addr().String(), p, nil, false)
	p.server.Config.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if p.down.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		handler.ServeHTTP(w, r)
	})
	p.server.StartTLS()
	t.Cleanup(p.server.Close)
	return p, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: p.server.Certificate().Raw}))
}

// visit does what a person does on the page that rc login has printed.
func (p *provider) visit(ctx context.Context, page, account string) error {
	if _, code, isDevice := strings.Cut(page, "user_code="); isDevice {
		return p.CompleteDeviceAuthorization(ctx, code, account)
	}
	form, err := p.server.Client().Get(page)
	if err != nil {
		return err
	}
	_ = form.Body.Close()
	back, err := p.server.Client().PostForm(p.server.URL+"/login/username", url.Values{"id": form.Request.URL.Query()["authRequestID"], "username": {account}})
	if err != nil {
		return err
	}
	return back.Body.Close()
}
