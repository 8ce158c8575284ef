// Package compress applies Zstandard compression to file transfers over slow connections.
//
// Blocks are compressed independently, so a sender can turn compression on or off at any block, and
// a transfer can resume on another connection. A receiver must never decompress more than its
// protocol allows for an uncompressed block.
//
// Start with Link in link.go. http.go negotiates compression for bundle objects.
package compress
