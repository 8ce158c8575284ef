package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"rcd/internal/version"
)

// This file refuses controllers that report no version, which are older than version.Previous. They
// ignore parameters that they do not know, so their responses can be wrong without looking wrong.
// Each request ID ends with wire.VersionGuard, so they apply no change before they are refused.

// codeTooOld is the OutageError.Code if the controllers that responded are too old.
const codeTooOld = "controller_too_old"

// upgradePaths work with controllers of any version. An operator needs them to find the controllers,
// see their versions and health, and save a backup before an upgrade.
var upgradePaths = []string{
	pathHealth, pathLeader, "/v1/members", "/v1/raft/status", "/v1/raft/peers", "/v1/status", "/v1/hosts",
	"/v1/backup", "/v1/raft/snapshot",
}

// tooOldError is the failure of a controller that is older than version.Previous.
type tooOldError struct{ node string }

func (e *tooOldError) Error() string {
	return fmt.Sprintf("controller %s is older than %s", e.node, version.Previous)
}

func isTooOld(err error) bool {
	_, tooOld := errors.AsType[*tooOldError](err)
	return tooOld
}

// checkVersion returns an error if the last response of n shows that it is too old for a request
// with this path.
func (n *node) checkVersion(path string) error {
	n.mu.Lock()
	unversioned := n.unversioned
	n.mu.Unlock()
	path, _, _ = strings.Cut(path, "?")
	if !unversioned || slices.Contains(upgradePaths, path) {
		return nil
	}
	return &tooOldError{n.label()}
}

// open is send, but returns a *tooOldError instead of the response of a controller that is too old.
func (c *Client) open(ctx, life context.Context, n *node, r *call, connected func()) (*response, error) {
	resp, err := c.send(ctx, life, n, r, connected)
	_, rejected := errors.AsType[*APIError](err)
	if err != nil && !rejected {
		return nil, err
	}
	// An old controller applies a change if a proxy has removed the guard. That must not be reported as
	// a failure.
	applied := err == nil && r.requestID != ""
	refused := n.checkVersion(r.path)
	if refused == nil || applied {
		return resp, err
	}
	if resp != nil {
		_ = resp.Close()
	}
	return nil, refused
}
