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

	"rcd/internal/signin"
	"rcd/wire"
)

const (
	// refreshPause is how long the result of a refresh stands for further requests.
	refreshPause = 3 * time.Second
	// refreshWithin limits a refresh, and earlyRefreshWithin one that a command does not need yet.
	refreshWithin      = 30 * time.Second
	earlyRefreshWithin = 5 * time.Second
)

// refreshers has one *refresher for each file, which all clients of the process share.
var refreshers sync.Map

// refresher keeps a signed-in token valid. A nil refresher does nothing.
type refresher struct {
	path    string
	client  *Client // has no refresher; only discoverLeader needs its token
	keep    sync.Once
	expires atomic.Int64 // record.Expires in Unix seconds

	turn   chan struct{} // guards the fields below, and is held during a refresh
	record signin.Record
	tried  time.Time
	err    error // of that try
}

// refresherFor returns nil unless the token is that of a stored sign-in.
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
		return nil // the caller finds the same error
	}
	r.expires.Store(record.Expires.Unix())
	shared, _ := refreshers.LoadOrStore(path, r)
	r, _ = shared.(*refresher)
	return r
}

// ensure refreshes the token if that is due, or if a controller has refused it. A failure is an error only
// if the token cannot be used. It is an *APIError if a repetition would not help.
func (r *refresher) ensure(ctx context.Context, refused bool) error {
	if r == nil {
		return nil
	}
	r.keep.Do(func() { go r.run() })
	needed := func() bool { return refused || time.Now().Unix() >= r.expires.Load() }
	if len(r.turn) > 0 && !needed() {
		return nil // a slow issuer must not delay heartbeats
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
		if r.err = r.renew(ctx, within); ctx.Err() == nil {
			r.tried = time.Now()
		}
	}
	if !needed() {
		return nil
	}
	return r.err
}

// run lasts as long as the process, because a stream sends no requests, and outlives Close.
func (r *refresher) run() {
	for range time.Tick(time.Minute) {
		_ = r.ensure(context.Background(), false) // the next request reports it
	}
}

func (r *refresher) renew(ctx context.Context, within time.Duration) error {
	own, cancel := context.WithTimeout(context.Background(), within) // ctx may have the trace of another request
	defer cancel()
	defer context.AfterFunc(ctx, cancel)()
	defer r.client.Close()
	err := r.record.Renew(own, r.path, r)
	r.expires.Store(r.record.Expires.Unix())
	switch refused, ok := errors.AsType[*APIError](err); {
	case err == nil:
		return nil
	case errors.Is(err, signin.ErrRefused), errors.Is(err, fs.ErrNotExist):
		return &APIError{Status: http.StatusUnauthorized, Code: wire.CodeUnauthorized, Message: fmt.Sprintf("your sign-in has ended (%v); sign in again with: rc login", err)}
	case ok && refused.Code == wire.CodeIssuerUnavailable:
		err = errors.New(refused.Message)
	case ok && refused.Status < http.StatusInternalServerError: // callers must not take a 404 for that of their job
		return &APIError{Status: http.StatusUnauthorized, Code: wire.CodeUnauthorized, Message: "your sign-in has ended: " + refused.Message}
	}
	return fmt.Errorf("refresh your sign-in: %w", err)
}

// Issuer implements signin.Cluster.
func (r *refresher) Issuer(ctx context.Context, name string) (*signin.Issuer, error) {
	p, err := r.client.Provider(ctx, name)
	return (*signin.Issuer)(p), err
}

// Extend implements signin.Cluster.
func (r *refresher) Extend(ctx context.Context, of *signin.Record, tokens signin.Tokens) (int64, error) {
	in, err := r.client.SignIn(ctx, of.Issuer, wire.SignInRequest{Hash: of.Hash, IDToken: tokens.ID, AccessToken: tokens.Access, Refresh: true, Name: of.Name})
	if err != nil {
		return 0, err
	}
	return in.TTLSeconds, nil
}

// answer sends a request to any node, with retries, and with a refresh of the sign-in where it needs one.
func (c *Client) answer(ctx context.Context, r *call) (answer, error) {
	// After a first response, the retries of the call apply: a laptop wakes before its network.
	if err := c.refresher.ensure(ctx, false); err != nil && !c.everReached() {
		return answer{}, err
	}
	c.stale.prepare(r)
	return withRefresh(ctx, c, func() (answer, error) { return c.search(ctx, r) })
}

// withRefresh repeats a request after a refresh, if the cluster has lost a signed-in token.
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

// sendWithRefresh is withRefresh for requests whose response is passed on unchanged. If the request
// is not repeatable, the caller gets the 401, and the refresh benefits its next request.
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

// controllerRefusedToken distinguishes a controller's 401 from one that the service itself sent.
func controllerRefusedToken(resp *http.Response) bool {
	return isUnauthorized(resp) && resp.Header.Get(wire.ServiceErrorHeader) != ""
}
