// Package gateway is the reverse proxy for services. The controller that receives an HTTP request
// strips its credentials and encodes it. The leader wakes the service, waits for its job and
// selects the host. Both then relay bytes (session.CallSession).
//
// It must never retry a request that a service may have received, or pass rc credentials to a
// service.
//
// Start with Gateway.Serve, then route.go. session/DESIGN.md describes the protocol.
package gateway
