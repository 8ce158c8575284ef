// Package mux serves several types of connections on one TCP port, all over TLS 1.3. The dialer
// selects the type with ALPN. The dialer checks that the listener is a controller of its cluster.
//
// Connections of type API are passed on at once, and their requests contain tokens. On all others
// both sides exchange one frame, with a 2-byte big-endian length and at most 4 KiB:
//
//	dialer    version, identity, token
//	listener  status, message, identity
//
// A controller identifies itself with its certificate, an agent with the token. The listener also
// checks cluster, generation and incarnation.
//
// An agent that cannot connect to the leader reaches it through a follower (through.go).
//
// Handshakes of agents and clients are paced, because thousands can arrive at once: only a few
// compute at a time, and the types take turns (pace.go). Those between controllers never wait.
//
// It must never wait for a slow peer in the accept loop or while it holds a slot for a handshake, or
// let a channel without a reader block another one.
//
// Start with NewListener and Dialer.Dial, then preface.go.
package mux
