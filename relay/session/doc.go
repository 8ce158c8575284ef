// Package session is the protocol between agents and controllers. It determines how an agent finds
// the leader and keeps a control session with it, how the leader sends orders, and how output gets
// a separate session.
//
// Hub is the controllers' side, Link is the agents' side. The pure function Reconcile derives the
// orders. First contact, reconnect and failover all use it and have no rules of their own.
//
// The package makes no decisions about jobs, leases or devices; the lease table does that, through
// Backend. It never waits for a proposal while it processes a heartbeat, and it derives nothing
// from silence: it only reports contacts.
//
// Beside its session, a Link watches the other controllers, whose Announcer reports a new leader.
//
// The connection of a session carries one yamux session. The keepalive of yamux is disabled, and the
// heartbeat on the control stream detects a dead peer. A write timeout ends the whole session,
// because yamux v0.1.2 would keep it half open.
//
// Start with reconcile.go, then read hub_control.go and link.go.
package session
