// Package auth authenticates API callers. It verifies tokens and join codes, cancels open requests
// when their token becomes invalid, and throttles failed attempts.
//
// It knows nothing about HTTP, and never logs or returns a secret.
//
// Package api exports its types as aliases, so internal operations are functions rather than
// methods, to keep them out of the public API. Start with Access in access.go. tokens.go defines
// identities and static tokens (RC_TOKENS), and job.go handles job tokens.
package auth
