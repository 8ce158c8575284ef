// Package peer is the HTTP protocol between controllers: its routes, messages and client, and the
// headers with which a follower forwards a request to the leader.
//
// It trusts its connections. Serve it only on the authenticated forward channel. Controllers of
// different builds use it together, so no route, header or field may change.
//
// Start with Register and Client in peer.go. messages.go has the bodies, and copy.go the streams of output.
package peer
