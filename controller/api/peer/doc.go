// Package peer implements the HTTP protocol between controllers: the routes, messages and client,
// and the headers that a follower uses to forward requests to the leader.
//
// The handlers trust every connection, so they must be served only on the authenticated channel
// between controllers. Routes, headers and fields must never change, because a cluster's
// controllers can run different versions.
//
// Start with Register and Client in peer.go. messages.go defines the message bodies, and copy.go
// streams job logs.
package peer
