package controller

import (
	"time"

	"rcd/api"
)

var _ api.SilenceBackend = (*Controller)(nil)

// SilentMembers implements api.SilenceBackend.
func (c *Controller) SilentMembers() (ids []string, next time.Duration) {
	return c.node.SilentMembers()
}
