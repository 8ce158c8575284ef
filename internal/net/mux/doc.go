// Package mux serves several types of connections on one TCP port, all over TLS 1.3. The dialer
// selects the type with ALPN. The dialer checks that the listener is a controller of its cluster.
//
// Connections of type API are passed on at once, and their requests contain tokens. On all others
// both sides exchange one frame, with a 2-byte big-endian length and at most 4 KiB:
//
//	dialer    version, identity, token
//	listener  status, message (after a success, the version of its program), identity
//
// A controller identifies itself with its certificate, an agent with the token. The listener also
// checks cluster, generation and incarnation.
//
// An agent that cannot connect to the leader reaches it through a follower (through.go).
//
// Thousands of agents and clients can connect at once, so only a few of their handshakes run at a
// time, each in a slot, and the connection types take turns (pace.go). Handshakes between
// controllers never wait.
//
// The package must never wait for a slow peer in the accept loop or while it holds a handshake
// slot. A channel without a reader must never block another channel.
//
// Start with NewListener and Dialer.Dial, then preface.go.
package mux
