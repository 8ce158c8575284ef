package api

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"rcd/fsm/command"
	"rcd/internal/textfmt"
)

// storedRequestID returns the form of a client's request ID in the lease table. The prefix, such as
// "h:", separates IDs from different places of a request. An ID that leaves no room for it is stored as
// its beginning and its hash, after the prefix in upper case, so that it equals no shorter ID.
func storedRequestID(prefix, id string) string {
	if len(prefix)+len(id) <= command.MaxRequestID {
		return prefix + id
	}
	const shown = 128 // bytes, for rc audit
	return fmt.Sprintf("%s%s sha256=%x", strings.ToUpper(prefix), textfmt.Bytes(id, shown), sha256.Sum256([]byte(id)))
}
