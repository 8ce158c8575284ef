package api

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/text/textfmt"
)

// storedRequestID converts a client's request ID (an idempotency key) to the form that the cluster
// state stores. The prefix, such as "h:" for an HTTP header, keeps IDs from different origins
// apart. If the result would be too long, the ID is truncated and its hash is appended. The prefix
// is then uppercased, so that the result cannot collide with an untruncated ID.
func storedRequestID(prefix, id string) string {
	if len(prefix)+len(id) <= command.MaxRequestID {
		return prefix + id
	}
	const shown = 128 // bytes of the ID to keep, so that rc audit can show them
	return fmt.Sprintf("%s%s sha256=%x", strings.ToUpper(prefix), textfmt.Bytes(id, shown), sha256.Sum256([]byte(id)))
}
