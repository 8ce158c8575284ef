// Package signin obtains and refreshes ID tokens from an OpenID Connect provider. The client never
// interprets these tokens; only the leader verifies them.
//
// Start with provider.go and flows.go.
package signin
