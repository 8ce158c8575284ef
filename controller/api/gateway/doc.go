// Package gateway is the reverse proxy for services, the HTTP servers that rc keeps running as
// jobs. The controller that receives a request strips rc's credentials, serializes the request and
// passes it to the leader. The leader restarts (wakes) the service if it was stopped for being
// idle, waits until the service's job is running, and connects to that job's host. Both controllers
// then just relay bytes (session.CallSession).
//
// It must never retry a request that a service may have received, or pass rc credentials to a
// service.
//
// Start with Gateway.Serve, then route.go. relay/session/DESIGN.md describes the protocol.
package gateway
