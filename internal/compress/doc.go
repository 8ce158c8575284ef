// Package compress compresses the contents of files with Zstandard while they travel on a slow link.
//
// Each block is compressed alone, so a sender can change its choice at any block, and a transfer
// can continue on another connection. A receiver must never unpack more than the limit that its
// protocol has for a plain block.
//
// Start with Link in link.go. http.go has the negotiation for the objects of bundles.
package compress
