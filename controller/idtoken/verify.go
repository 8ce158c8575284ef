package idtoken

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"rcd/controller/api"
	"rcd/internal/auth/signin"
	"rcd/model"
	"rcd/wire"
)

const (
	// keysFor is how long an identity provider's configuration and signing keys are cached. A key
	// that the provider has withdrawn is therefore accepted for at most this long.
	keysFor = 10 * time.Minute
	// clockSkew is how far in the future a token's time of issue may be, to allow for an identity
	// provider whose clock is ahead.
	clockSkew = 5 * time.Minute
)

// Verifier checks ID tokens from single sign-on providers (issuers). It implements api.Issuers. The
// zero value is ready for use.
type Verifier struct {
	mu    sync.Mutex            // guards known
	known map[string]*discovery // by the name of the issuer
}

// discovery is one request for an issuer's OpenID configuration, shared by concurrent sign-ins.
type discovery struct {
	url, ca string
	at      time.Time
	result  func() (provider, error)
}

type provider struct {
	*oidc.Provider
	client *http.Client
}

func unavailable(err error) error { return fmt.Errorf("%w: %w", api.ErrIssuerUnavailable, err) }

func discover(ctx context.Context, issuer *model.Issuer) (p provider, err error) {
	if p.client, err = signin.HTTPClient(issuer.URL, issuer.CA); err == nil {
		p.Provider, err = oidc.NewProvider(oidc.ClientContext(ctx, p.client), issuer.URL)
	}
	if err != nil {
		return p, unavailable(err)
	}
	return p, nil
}

// Check implements api.Issuers. It tests that the issuer's OpenID configuration can be fetched.
func (*Verifier) Check(ctx context.Context, issuer *model.Issuer) error {
	_, err := discover(ctx, issuer)
	return err
}

func (v *Verifier) provider(ctx context.Context, issuer *model.Issuer) (provider, error) {
	v.mu.Lock()
	d := v.known[issuer.Name]
	if d == nil || d.url != issuer.URL || d.ca != issuer.CA || time.Since(d.at) > keysFor {
		d = &discovery{issuer.URL, issuer.CA, time.Now(), sync.OnceValues(func() (provider, error) { return discover(context.WithoutCancel(ctx), issuer) })}
		if v.known == nil {
			v.known = map[string]*discovery{}
		}
		v.known[issuer.Name] = d
	}
	v.mu.Unlock()
	p, err := d.result()
	if err != nil {
		v.mu.Lock()
		defer v.mu.Unlock()
		d.at = time.Time{}
	}
	return p, err
}

// Verify implements api.Issuers. It validates a sign-in's ID token and returns the user's claims.
func (v *Verifier) Verify(ctx context.Context, issuer *model.Issuer, in wire.SignInRequest, names []string) (out api.Claims, _ error) {
	p, err := v.provider(ctx, issuer)
	if err != nil {
		return out, err
	}
	token, err := p.Verifier(&oidc.Config{ClientID: issuer.Client}).Verify(ctx, in.IDToken)
	if err != nil && strings.HasPrefix(err.Error(), "failed to verify signature: fetching keys") { // go-oidc has no type for this error
		return out, unavailable(err)
	} else if err != nil {
		return out, errors.New(strings.TrimPrefix(err.Error(), "oidc: "))
	}
	var own claims
	if err := token.Claims(&own); err != nil {
		return out, err
	}
	if err := checkRest(token, own, issuer.Client); err != nil {
		return out, err
	}
	from := sources{token: own, userInfo: sync.OnceValues(func() (claims, error) { return p.userInfo(ctx, in.AccessToken, token) })}
	out = api.Claims{Subject: token.Subject, IssuedAt: token.IssuedAt}
	for _, name := range names {
		values, err := from.values(name)
		if err != nil {
			return out, err
		}
		for _, value := range values {
			out.Values = append(out.Values, name+"="+value)
		}
	}
	out.Name, err = from.name(issuer)
	return out, err
}

// checkRest performs the checks that go-oidc leaves to its caller. It checks no nonce, because PKCE
// protects the browser flow, and neither the device flow nor a token refresh can carry one.
func checkRest(token *oidc.IDToken, c claims, client string) error {
	switch age := time.Since(token.IssuedAt); {
	case token.Subject == "":
		return errors.New("it has no subject")
	case (c["azp"] != nil || len(token.Audience) > 1) && !c.is("azp", client):
		return fmt.Errorf("it was not issued to the client %s, but only names it in its audience", client)
	case c["events"] != nil || c.is("typ", "Bearer"):
		return errors.New("it is a logout token or an access token")
	case age < -clockSkew:
		return errors.New("its time of issue is in the future; compare the clocks of the issuer and the controllers")
	case age >= model.SignInLifetime:
		return errors.New("its time of issue is missing, or more than 12 hours ago")
	}
	return nil
}

func (p provider) userInfo(ctx context.Context, accessToken string, token *oidc.IDToken) (c claims, _ error) {
	if p.UserInfoEndpoint() == "" {
		return c, nil
	}
	if accessToken == "" {
		return nil, api.ErrAccessTokenNeeded
	}
	if token.AccessTokenHash != "" && token.VerifyAccessToken(accessToken) != nil {
		return nil, errors.New("the access token was not issued with it")
	}
	info, err := p.UserInfo(oidc.ClientContext(ctx, p.client), oauth2.StaticTokenSource(&oauth2.Token{AccessToken: accessToken}))
	if err != nil {
		return nil, unavailable(fmt.Errorf("UserInfo: %w", err))
	}
	if info.Subject != token.Subject {
		return nil, errors.New("UserInfo describes another subject")
	}
	err = info.Claims(&c)
	return c, err
}
