package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"rcd/wire"
)

// Profile returns a Go runtime profile of a controller. Only admins may call it. nodeID is the
// controller's ID or address, or "" for any controller. seconds is the duration of a CPU profile,
// from 1 to wire.MaxProfileSeconds, and is ignored for other kinds.
func (c *Client) Profile(ctx context.Context, nodeID string, kind wire.Profile, seconds int) ([]byte, error) {
	q := url.Values{"kind": {string(kind)}}
	r := &call{method: http.MethodGet, retryTimeout: min(c.retryTimeout, answerTimeout)}
	if kind == wire.ProfileCPU {
		q.Set("seconds", strconv.Itoa(seconds))
		r.waits = time.Duration(seconds) * time.Second
	}
	r.path = "/v1/debug/profile?" + q.Encode()
	if nodeID != "" {
		var err error
		if r.only, err = c.find(ctx, nodeID); err != nil {
			return nil, err
		}
	}
	a, err := c.answer(ctx, r)
	return a.body, err
}
