// Package ui serves the local port for rc ui or a forwarded service, and authenticates its
// requests. Browsers sign in and receive a session cookie; programs send a token. The package never
// depends on the pages that it protects.
//
// Start with Gate in gate.go.
package ui
