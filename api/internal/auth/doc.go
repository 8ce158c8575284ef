// Package auth checks tokens and join codes, ends what was opened with a token that is no longer
// valid, and slows down guessing.
//
// It knows nothing about HTTP, and never logs or returns a secret.
//
// Its types are public as aliases in api, so what only api needs is a function and not a method.
// Start with Access in access.go. tokens.go has identities and the tokens of RC_TOKENS, and job.go those
// of jobs.
package auth
