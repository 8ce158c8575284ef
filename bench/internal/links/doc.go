// Package links benchmarks file transfers over slow or distant network links.
//
// Loopback hides the cost of sending the same data repeatedly. Each controller, host and client
// therefore runs in its own network namespace, connected to a bridge by a link that is rate-limited
// in both directions.
//
// RunDistant instead connects the client through a link that delays and drops IP packets. Unlike a
// TCP proxy, that link exposes handshakes, slow start and retransmissions.
//
// Start with Run, RunMirror or RunDistant. cluster.go sets up the machines, and wan.go the distant
// link.
package links
