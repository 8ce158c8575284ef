package client

import (
	"context"
	"net/http"
	"net/url"
	"strconv"
	"time"

	"rcd/wire"
)

// Profile returns a profile of a node's process; for admins. For nodeID see RaftStatus. A CPU profile
// takes seconds, from 1 to wire.MaxProfileSeconds; other kinds ignore them. It fails with http_404 at a
// controller that is too old.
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
