package client

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"rcd/internal/auth/signin"
	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/wire"
)

const (
	// refreshPause is how long later requests reuse the result of a token refresh instead of
	// starting another.
	refreshPause = 3 * time.Second
	// refreshWithin is the timeout for refreshing a token that has expired or been rejected. The
	// shorter earlyRefreshWithin applies while the token is still usable.
	refreshWithin      = 30 * time.Second
	earlyRefreshWithin = 5 * time.Second
)

// refreshers maps the path of each file that stores an OpenID Connect sign-in to its *refresher.
// All clients in the process share it.
var refreshers sync.Map

// refresher renews a token from an OpenID Connect sign-in before it expires. A nil refresher does
// nothing.
type refresher struct {
	path string
	// client sends the refresh requests, and has no refresher itself. It carries the token only
	// because discoverLeader needs one.
	client  *Client
	keep    sync.Once
	expires atomic.Int64 // record.Expires in Unix seconds

	turn   chan struct{} // a lock that guards the fields below, and is held during a refresh
	record signin.Record
	tried  time.Time
	err    error // the result of the latest refresh
}

// refresherFor returns the refresher for o.Token, or nil if the token does not belong to a stored
// sign-in.
func refresherFor(o Options) *refresher {
	if o.LoginsFile == "" {
		return nil
	}
	path := signin.Path(o.LoginsFile, o.Token)
	record, err := signin.Read(path)
	if err != nil {
		return nil
	}
	r := &refresher{path: path, record: record, turn: make(chan struct{}, 1)}
	if r.client, err = New(Options{Controllers: o.Controllers, Pin: o.Pin, Token: o.Token, Dial: o.Dial, AddressFile: o.AddressFile}); err != nil {
		return nil // the caller will get the same error from these options
	}
	r.expires.Store(record.Expires.Unix())
	shared, _ := refreshers.LoadOrStore(path, r)
	r, _ = shared.(*refresher)
	return r
}

// ensure refreshes the token if a refresh is due, or if a controller has refused the token. It
// reports a failed refresh only if the token is unusable. The error is an *APIError if retrying
// would not help.
func (r *refresher) ensure(ctx context.Context, refused bool) error {
	if r == nil {
		return nil
	}
	r.keep.Do(func() { go r.run() })
	needed := func() bool { return refused || time.Now().Unix() >= r.expires.Load() }
	if len(r.turn) > 0 && !needed() {
		// Another refresh is in progress and the token still works. Do not wait, because a slow
		// identity provider must not delay requests such as heartbeats.
		return nil
	}
	select {
	case r.turn <- struct{}{}:
		defer func() { <-r.turn }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	if (refused || r.record.IsDue()) && time.Since(r.tried) >= refreshPause {
		within := earlyRefreshWithin
		if needed() {
			within = refreshWithin
		}
		r.err = r.renew(ctx, within)
		if ctx.Err() == nil {
			r.tried = time.Now()
		}
	}
	if !needed() {
		return nil
	}
	return r.err
}

// run refreshes the token periodically, because an open stream sends no requests that would trigger
// a refresh. It runs until the process exits, because streams outlive Client.Close.
func (r *refresher) run() {
	for range time.Tick(time.Minute) {
		_ = r.ensure(context.Background(), false) // the next request reports any error
	}
}

func (r *refresher) renew(ctx context.Context, within time.Duration) error {
	// Do not derive from ctx, which may carry another request's HTTP trace.
	own, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	defer r.client.Close()
	err := r.record.Renew(own, r.path, r)
	r.expires.Store(r.record.Expires.Unix())
	switch refused, ok := errors.AsType[*APIError](err); {
	case err == nil:
		return nil
	case errors.Is(err, signin.ErrRefused), errors.Is(err, fs.ErrNotExist):
		return newAPIError(http.StatusUnauthorized, wire.CodeUnauthorized,
			suggest.Textf("your sign-in has ended (%v)", err).With(steps.SignInAgain))
	case ok && refused.Code == wire.CodeIssuerUnavailable:
		err = errors.New(refused.Message)
	case ok && refused.Status < http.StatusInternalServerError:
		// Report the controller's rejection of the refresh as a 401. If it were passed on as a 404,
		// the caller would think that the job it asked for does not exist.
		return newAPIError(http.StatusUnauthorized, wire.CodeUnauthorized,
			suggest.Text("your sign-in has ended: "+suggest.Detach(refused.Message, refused.Steps).Text).With(signInSteps(refused)...))
	}
	return fmt.Errorf("refresh your sign-in: %w", err)
}

// Issuer looks up an OpenID Connect provider by name. It implements signin.Cluster.
func (r *refresher) Issuer(ctx context.Context, name string) (*signin.Issuer, error) {
	p, err := r.client.Provider(ctx, name)
	return (*signin.Issuer)(p), err
}

// Extend uses fresh tokens from the provider to postpone the expiry of the rc token. It implements
// signin.Cluster.
func (r *refresher) Extend(ctx context.Context, of *signin.Record, tokens signin.Tokens) (int64, error) {
	in, err := r.client.SignIn(ctx, of.Issuer, wire.SignInRequest{Hash: of.Hash, IDToken: tokens.ID, AccessToken: tokens.Access, Refresh: true, Name: of.Name})
	if err != nil {
		return 0, err
	}
	return in.TTLSeconds, nil
}

// answer sends a request to any controller, with retries, and returns the response. If the client's
// token comes from an OpenID Connect sign-in, answer refreshes the token when necessary.
func (c *Client) answer(ctx context.Context, r *call) (answer, error) {
	// Fail early on a refresh error only if this client has never reached the cluster. Otherwise
	// carry on and let the request retry, because the error may be temporary: a laptop can wake up
	// before its network does.
	if err := c.refresher.ensure(ctx, false); err != nil && !c.everReached() {
		return answer{}, err
	}
	c.stale.prepare(r)
	return withRefresh(ctx, c, func() (answer, error) { return c.search(ctx, r) })
}

// withRefresh calls request. If that fails with a 401 and the client's token comes from an OpenID
// Connect sign-in, it refreshes the token and calls request once more.
func withRefresh[T any](ctx context.Context, c *Client, request func() (T, error)) (T, error) {
	result, err := request()
	if refused, ok := errors.AsType[*APIError](err); !ok || refused.Status != http.StatusUnauthorized || c.refresher == nil {
		return result, err
	}
	if err := c.refresher.ensure(ctx, true); err != nil {
		return result, err
	}
	return request()
}

// sendWithRefresh is like withRefresh, but for proxied requests, which yield a raw HTTP response.
// If tokenRefused reports that the response rejects the token, it refreshes the token and calls
// send again. If the request is not repeatable, the caller gets the 401, and the refresh only helps
// later requests.
func (c *Client) sendWithRefresh(ctx context.Context, repeatable bool, tokenRefused func(*http.Response) bool, send func() (*http.Response, error)) (*http.Response, error) {
	resp, err := send()
	if err != nil || c.refresher == nil || !tokenRefused(resp) {
		return resp, err
	}
	refreshed := c.refresher.ensure(ctx, true) == nil
	if !refreshed || !repeatable {
		return resp, nil
	}
	_ = resp.Body.Close()
	return send()
}

func isUnauthorized(resp *http.Response) bool { return resp.StatusCode == http.StatusUnauthorized }

// controllerRefusedToken reports whether the response to a service request is a 401 from a
// controller, as opposed to a 401 from the service's own program.
func controllerRefusedToken(resp *http.Response) bool {
	return isUnauthorized(resp) && resp.Header.Get(wire.ServiceErrorHeader) != ""
}

// signInSteps returns the steps after a rejected refresh: those of the controller, or else a new sign-in.
func signInSteps(refused *APIError) []wire.Step {
	if len(refused.Steps) > 0 {
		return refused.Steps
	}
	return []wire.Step{steps.ShowLogin}
}
