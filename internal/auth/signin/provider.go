package signin

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"golang.org/x/oauth2"
)

const (
	// requestWithin limits each request to a provider.
	requestWithin = 6 * time.Second
	// tokenWithin is longer, because a request for tokens cannot be repeated.
	tokenWithin   = 30 * time.Second
	responseBytes = 1 << 20
)

// HTTPClient returns the client for the provider at a URL. ca has certificates in PEM, which replace those of the system.
func HTTPClient(issuer, ca string) (*http.Client, error) {
	t := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true}
	if ca != "" {
		t.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}
		if !t.TLSClientConfig.RootCAs.AppendCertsFromPEM([]byte(ca)) {
			return nil, errors.New("the CA contains no PEM certificate")
		}
	}
	return &http.Client{Transport: guarded{issuer, t}, Timeout: requestWithin}, checkURL(issuer, issuer)
}

// checkURL requires HTTPS, except on loopback for an issuer that has no HTTPS itself.
func checkURL(issuer, address string) error {
	u, err := url.Parse(address)
	if err == nil && u.Host != "" && u.User == nil {
		loopback := u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()
		localHTTP := u.Scheme == "http" && loopback && strings.HasPrefix(issuer, "http:")
		if u.Scheme == "https" || localHTTP {
			return nil
		}
	}
	return fmt.Errorf("%q does not begin with https:// and a host", address)
}

// guarded checks each URL, also after a redirect, and limits each response.
type guarded struct {
	issuer string
	next   http.RoundTripper
}

func (g guarded) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := checkURL(g.issuer, r.URL.String()); err != nil {
		return nil, err
	}
	resp, err := g.next.RoundTrip(r)
	if err == nil {
		resp.Body = http.MaxBytesReader(nil, resp.Body, responseBytes)
	}
	return resp, err
}

// Issuer has the fields of wire.Provider.
type Issuer struct {
	URL, Client  string
	Scopes       []string
	CA           string
	ClientSecret string
}

// Provider is an issuer whose endpoints are known.
type Provider struct {
	// Notify, if not nil, receives messages for the user during a sign-in.
	Notify func(message string)

	revokeURL string // "" if the provider has none
	url       string
	config    oauth2.Config
	client    *http.Client
}

// Discover requests the endpoints of an issuer.
func Discover(ctx context.Context, from *Issuer) (*Provider, error) {
	client, err := HTTPClient(from.URL, from.CA)
	if err != nil {
		return nil, err
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(from.URL, "/")+"/.well-known/openid-configuration", nil)
	if err != nil {
		return nil, err
	}
	resp, err := client.Do(r)
	if err != nil {
		return nil, fmt.Errorf("cannot reach the issuer: %w", err)
	}
	defer func() { _ = resp.Body.Close() }()
	var found struct {
		Issuer string   `json:"issuer"`
		Auth   string   `json:"authorization_endpoint"`
		Token  string   `json:"token_endpoint"`
		Device string   `json:"device_authorization_endpoint"`
		Revoke string   `json:"revocation_endpoint"`
		Scopes []string `json:"scopes_supported"`
	}
	if err := json.NewDecoder(resp.Body).Decode(&found); err != nil || found.Issuer != from.URL {
		return nil, fmt.Errorf("%s does not describe itself as that issuer (status %d)", from.URL, resp.StatusCode)
	}
	client.Timeout = tokenWithin
	usual := slices.DeleteFunc([]string{"profile", "email", offlineScope}, func(scope string) bool {
		return found.Scopes != nil && !slices.Contains(found.Scopes, scope)
	})
	return &Provider{url: from.URL, revokeURL: found.Revoke, client: client, config: oauth2.Config{
		ClientID: from.Client, ClientSecret: from.ClientSecret, Scopes: slices.Concat([]string{"openid"}, usual, from.Scopes),
		Endpoint: oauth2.Endpoint{AuthURL: found.Auth, TokenURL: found.Token, DeviceAuthURL: found.Device, AuthStyle: oauth2.AuthStyleInParams},
	}}, nil
}

// offlineScope requests a refresh token that outlives the user's browser session.
const offlineScope = "offline_access"

func (p *Provider) usesOfflineScope() bool { return slices.Contains(p.config.Scopes, offlineScope) }

func (p *Provider) notify(message string) {
	if p.Notify != nil {
		p.Notify(message)
	}
}

func (p *Provider) context(ctx context.Context) context.Context {
	return context.WithValue(ctx, oauth2.HTTPClient, p.client)
}

// Tokens are what a provider issues. Refresh is "" if it permits none.
type Tokens struct{ ID, Access, Refresh string }

// ErrRefused means that the provider has refused a request, so that a repetition would not help.
var ErrRefused = errors.New("the issuer refuses")

func tokensOf(t *oauth2.Token, err error) (Tokens, error) {
	if err != nil {
		return Tokens{}, explained(err)
	}
	id, _ := t.Extra("id_token").(string)
	if id == "" {
		err = fmt.Errorf("%w an ID token", ErrRefused)
	}
	return Tokens{id, t.AccessToken, t.RefreshToken}, err
}

func explained(err error) error {
	r, ok := errors.AsType[*oauth2.RetrieveError](err)
	switch {
	case !ok:
		return err
	case r.Response.StatusCode >= http.StatusInternalServerError || r.Response.StatusCode == http.StatusTooManyRequests:
		return fmt.Errorf("the issuer responded with status %d", r.Response.StatusCode)
	case r.ErrorCode == "":
		return fmt.Errorf("%w with status %d", ErrRefused, r.Response.StatusCode)
	}
	return refusal(r.ErrorCode, r.ErrorDescription)
}

// refusalError is an OAuth error response. It matches ErrRefused.
type refusalError struct{ code, description string }

func refusal(code, description string) error { return &refusalError{code, description} }

func (e *refusalError) Unwrap() error { return ErrRefused }

func (e *refusalError) Error() string {
	return fmt.Sprintf("%v: %q", ErrRefused, strings.TrimSuffix(e.code+": "+e.description, ": "))
}

func refusedWith(err error, codes ...string) bool {
	refused, ok := errors.AsType[*refusalError](err)
	return ok && slices.Contains(codes, refused.code)
}

// Advice returns the next step after a provider has refused a sign-in.
func Advice(err error) string {
	switch {
	case refusedWith(err, "invalid_scope"):
		return "ask an administrator to check --scope in rc issuer set"
	case errors.Is(err, ErrNoDeviceFlow):
		return "use --flow browser"
	case refusedWith(err, "invalid_client", "invalid_request", "unauthorized_client"):
		return "ask an administrator to check the client's registration, and --client and --client-secret in rc issuer set"
	}
	return "try again, or ask an administrator whether your account may use this application"
}
