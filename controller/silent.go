package controller

import (
	"time"
)

// SilentMembers implements api.Backend. It returns the controllers that this leader cannot
// reach, and how long to wait before asking again.
func (c *Controller) SilentMembers() (ids []string, next time.Duration) {
	return c.node.SilentMembers()
}
