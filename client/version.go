package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"rcd/internal/version"
	"rcd/wire"
)

// This file refuses controllers that are older than version.Previous. They ignore parameters that they
// do not know, so their responses can be wrong without looking wrong.
//
// A controller that sends wire.HeaderVersion is supported. After a response without it, the client
// finds out once for each address whether the controller has the previous release. Until then,
// changes carry wire.VersionGuard, so that only a supported controller applies them.

// codeTooOld is the OutageError.Code if the controllers that responded are too old.
const codeTooOld = "controller_too_old"

// pathOfPrevious is a route that version.Previous has added, and that does not accept GET. A
// controller therefore responds with 405 if it has the route, and with 404 if it is too old. Unlike
// a request for the version, this works with any token or none, and without a cluster.
const pathOfPrevious = "/v1/hosts/-/volumes/audit"

// upgradePaths work with controllers of any version. An operator needs them to find the controllers,
// see their versions and health, and save a backup before an upgrade.
var upgradePaths = []string{
	pathHealth, pathLeader, "/v1/members", "/v1/raft/status", "/v1/raft/peers", "/v1/status", "/v1/hosts",
	"/v1/backup", "/v1/raft/snapshot",
}

// support is what the client knows about the version of a node.
type support int

const (
	supportUnknown    support = iota // no controller has responded
	supportUnreported                // a controller has responded without its version
	supportConfirmed
)

// tooOldError is the failure of a controller that is older than version.Previous.
type tooOldError struct {
	node     string
	reported string // its version, or "" if the token may not read it
}

func (e *tooOldError) Error() string {
	text := fmt.Sprintf("controller %s is older than %s", e.node, version.Previous)
	if e.reported != "" {
		text += fmt.Sprintf(" (it reports version %q)", e.reported)
	}
	return text
}

func isTooOld(err error) bool {
	_, tooOld := errors.AsType[*tooOldError](err)
	return tooOld
}

// learnVersion records whether the header of a response has the controller's version.
func (n *node) learnVersion(h http.Header) {
	switch {
	case h.Get(wire.HeaderVersion) != "":
		n.raiseSupport(supportConfirmed)
	case h.Get(wire.HeaderInstance) != "":
		n.raiseSupport(supportUnreported)
	}
}

func (n *node) raiseSupport(s support) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.support = max(n.support, s)
}

func (n *node) knownSupport() support {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.support
}

// open is send for a controller that is supported. For one that is too old, it returns a
// *tooOldError, and the request has changed nothing.
func (c *Client) open(ctx, life context.Context, n *node, r *call, connected func()) (*response, error) {
	if err := c.checkVersion(ctx, n, r.path); err != nil {
		return nil, err
	}
	guarded := r.requestID != "" && n.knownSupport() != supportConfirmed
	resp, err := c.send(ctx, life, n, r, guarded, connected)
	if guarded && resp != nil && rejectsGuard(resp.Response) {
		if err := c.confirmVersion(ctx, n); err != nil {
			return nil, err
		}
		resp, err = c.send(ctx, life, n, r, false, func() {})
	}
	applied := err == nil && r.method != http.MethodGet // never report that as a failure
	if resp == nil || applied {
		return resp, err
	}
	refused := c.checkVersion(ctx, n, r.path)
	switch {
	case refused == nil && err == nil:
		return resp, nil
	case refused == nil:
		return nil, err
	case err == nil:
		_ = resp.Close()
	}
	return nil, refused
}

// rejectsGuard reports whether wire.VersionGuard may be the cause of a response. It does not rely on
// wire.HeaderInstance, which a proxy may have removed.
func rejectsGuard(resp *http.Response) bool {
	return resp.StatusCode == http.StatusBadRequest && resp.Header.Get(wire.HeaderVersion) == ""
}

// checkVersion returns an error if n has responded, and is too old for a request with this path.
func (c *Client) checkVersion(ctx context.Context, n *node, path string) error {
	path, _, _ = strings.Cut(path, "?")
	if n.knownSupport() != supportUnreported || slices.Contains(upgradePaths, path) {
		return nil
	}
	return c.confirmVersion(ctx, n)
}

// confirmVersion asks n whether it is supported, unless that is known. It does not remember that a
// controller is too old, so that a running client can continue after the upgrade.
func (c *Client) confirmVersion(ctx context.Context, n *node) error {
	if n.knownSupport() == supportConfirmed {
		return nil
	}
	resp, err := c.send(ctx, ctx, n, &call{method: http.MethodGet, path: pathOfPrevious}, false, func() {})
	if err == nil {
		_ = resp.Close()
	}
	switch {
	case resp == nil, resp.StatusCode >= http.StatusInternalServerError:
		return err
	case resp.StatusCode == http.StatusNotFound && resp.Header.Get(wire.HeaderInstance) != "":
		return &tooOldError{node: n.label(), reported: c.reportedVersion(ctx, n)}
	}
	// Also accept a response from a proxy, so that one that blocks the path does not block all others.
	n.raiseSupport(supportConfirmed)
	return nil
}

// reportedVersion returns the version of n as rc version shows it, or "" after an error.
func (c *Client) reportedVersion(ctx context.Context, n *node) string {
	a, err := c.exchange(ctx, n, &call{method: http.MethodGet, path: "/v1/members?stale=true"}, func() {})
	var all wire.Members
	if err != nil || json.Unmarshal(a.body, &all) != nil {
		return ""
	}
	for _, m := range all.Members {
		if m.ID == n.id() {
			return m.Build
		}
	}
	return ""
}
