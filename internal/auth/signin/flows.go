package signin

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"golang.org/x/oauth2"
)

// ErrNoDeviceFlow means that the provider does not offer the device flow to rc.
var ErrNoDeviceFlow = errors.New("the issuer does not allow the device code flow")

// redirectPorts are tried in order before a random port. Administrators register them at providers
// that compare the port of the redirect URI, such as Okta, so they must never change.
var redirectPorts = []int{18250, 18251, 18252}

// withOfflineFallback repeats a flow without offlineScope if the provider may have refused that scope.
// Keycloak responds with not_allowed if the user lacks it, and with invalid_scope if the client does.
func (p *Provider) withOfflineFallback(flow func(*Provider) (Tokens, error)) (Tokens, error) {
	tokens, err := flow(p)
	if !p.usesOfflineScope() || !refusedWith(err, "not_allowed", "invalid_scope") {
		return tokens, err
	}
	p.notify(fmt.Sprintf("%v; retrying without offline access, so you may need to run rc login every 12 hours", err))
	online := *p
	online.config.Scopes = slices.DeleteFunc(slices.Clone(p.config.Scopes), func(scope string) bool { return scope == offlineScope })
	return flow(&online)
}

// WithCode signs in by the device flow. show prints where to enter a code, on any machine.
func (p *Provider) WithCode(ctx context.Context, show func(address, code string)) (Tokens, error) {
	return p.withOfflineFallback(func(p *Provider) (Tokens, error) { return p.deviceFlow(ctx, show) })
}

func (p *Provider) deviceFlow(ctx context.Context, show func(address, code string)) (Tokens, error) {
	if p.config.Endpoint.DeviceAuthURL == "" {
		return Tokens{}, ErrNoDeviceFlow
	}
	verifier := oauth2.GenerateVerifier() // a provider that requires PKCE may do so for this flow, too
	options := []oauth2.AuthCodeOption{oauth2.S256ChallengeOption(verifier)}
	if p.config.ClientSecret != "" { // oauth2 sends it only to the token endpoint
		options = append(options, oauth2.SetAuthURLParam("client_secret", p.config.ClientSecret))
	}
	device, err := p.config.DeviceAuth(p.context(ctx), options...)
	if err = explained(err); errors.Is(err, ErrRefused) {
		return Tokens{}, fmt.Errorf("%w (%w)", ErrNoDeviceFlow, err)
	} else if err != nil {
		return Tokens{}, err
	}
	show(cmp.Or(device.VerificationURIComplete, device.VerificationURI), device.UserCode)
	return tokensOf(p.config.DeviceAccessToken(p.context(ctx), device, oauth2.VerifierOption(verifier)))
}

// WithBrowser signs in by the authorization code flow with PKCE. open shows an address in a browser that reaches a port of this machine.
func (p *Provider) WithBrowser(ctx context.Context, open func(address string, port int)) (Tokens, error) {
	return p.withOfflineFallback(func(p *Provider) (Tokens, error) { return p.browserFlow(ctx, open) })
}

func (p *Provider) browserFlow(ctx context.Context, open func(address string, port int)) (Tokens, error) {
	if !p.usesOfflineScope() {
		return p.authorize(ctx, open, oauth2.AccessTypeOffline) // Google's equivalent, which others ignore
	}
	tokens, err := p.authorize(ctx, open)
	if err == nil && tokens.Refresh == "" {
		// Some providers need this for a refresh, and others permit it only for administrators.
		if again, err := p.authorize(ctx, open, oauth2.SetAuthURLParam("prompt", "consent")); err == nil {
			return again, nil
		}
	}
	return tokens, err
}

func (p *Provider) authorize(ctx context.Context, open func(address string, port int), options ...oauth2.AuthCodeOption) (Tokens, error) {
	if err := checkURL(p.url, p.config.Endpoint.AuthURL); err != nil {
		return Tokens{}, err
	}
	listener, err := p.listen(redirectPorts)
	if err != nil {
		return Tokens{}, err
	}
	state, verifier, returned := rand.Text(), oauth2.GenerateVerifier(), make(chan url.Values, 1)
	server := &http.Server{ReadHeaderTimeout: requestWithin, Handler: callback(state, returned)}
	go func() { _ = server.Serve(listener) }() // until Close
	defer func() { _ = server.Close() }()
	config := p.config
	config.RedirectURL = "http://" + listener.Addr().String() + "/callback"
	local, _ := listener.Addr().(*net.TCPAddr)
	open(config.AuthCodeURL(state, append(options, oauth2.S256ChallengeOption(verifier))...), local.Port)
	select {
	case <-ctx.Done():
		return Tokens{}, context.Cause(ctx)
	case query := <-returned:
		if query.Has("iss") && query.Get("iss") != p.url {
			return Tokens{}, fmt.Errorf("the browser has returned from another issuer, %q", query.Get("iss"))
		}
		if query.Has("error") {
			return Tokens{}, refusal(query.Get("error"), query.Get("error_description"))
		}
		return tokensOf(config.Exchange(p.context(ctx), query.Get("code"), oauth2.VerifierOption(verifier)))
	}
}

// listen opens the first free one of ports on loopback, or a random port.
func (p *Provider) listen(ports []int) (net.Listener, error) {
	for _, port := range ports {
		if listener, err := net.Listen("tcp", "127.0.0.1:"+strconv.Itoa(port)); err == nil {
			return listener, nil
		}
	}
	p.notify(fmt.Sprintf("ports %v are in use; if the page rejects the redirect URI, free one of them or use --flow device", ports))
	return net.Listen("tcp", "127.0.0.1:0")
}

// callback passes on the query with which the browser returns. Other users of the machine lack the state.
func callback(state string, returned chan<- url.Values) http.HandlerFunc {
	const page = "Close this page, and return to rc in your terminal.\n"
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("state") != state {
			http.Error(w, "This is not the sign-in that rc is waiting for.", http.StatusBadRequest)
			return
		}
		w.Header().Set("Content-Length", strconv.Itoa(len(page))) // the server may close before this handler ends
		_, _ = io.WriteString(w, page)
		_ = http.NewResponseController(w).Flush()
		select {
		case returned <- r.URL.Query():
		default:
		}
	}
}
