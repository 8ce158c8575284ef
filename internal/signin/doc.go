// Package signin gets ID tokens from a provider of OpenID Connect, and keeps a sign-in fresh. Only the leader
// verifies these tokens, so the client never reads them.
package signin
