// Package auth authenticates API callers. It verifies tokens and join codes, cancels open requests
// when their token becomes invalid, and throttles failed attempts.
//
// It knows nothing about HTTP, and never logs or returns a secret.
//
// Its types are public as aliases in api, so what only api needs is a function and not a method.
// Start with Access in access.go. tokens.go has identities and the tokens of RC_TOKENS, and job.go those
// of jobs.
package auth
