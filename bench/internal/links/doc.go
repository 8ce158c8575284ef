// Package links benchmarks file transfers to jobs over rate-limited network links.
//
// Loopback hides the cost of sending the same data repeatedly. Each controller, host and client
// therefore runs in its own network namespace, connected to a bridge by a link that is rate-limited
// in both directions.
//
// Start with Run or RunMirror. cluster.go sets up the machines.
package links
