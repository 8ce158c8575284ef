// Package api is the HTTP API of a controller: the /v1 routes and their authorization.
//
// Every controller accepts every request. It serves reads from its own state after the leader has
// confirmed that this state is current. It forwards each change to the leader under one request ID,
// so that retries are safe.
//
// The package makes no decisions about leases: the rules are in fsm, and handlers check only what
// needs no state. It never returns an old state as current, and never reports "failed" when the
// outcome is unknown.
//
// Start with Backend, then read New and routes.go (all routes with their OpenAPI description),
// write.go (changes) and read.go. DESIGN.md lists the topics of the files.
package api
