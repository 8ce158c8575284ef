// Package dial opens TCP connections to controllers, even when DNS is slow or unavailable.
//
// A resolver waits 5 s for a dead name server before trying the next one, which is longer than a
// connection attempt lasts. Lookups therefore continue in the background while connections use the
// last known addresses. Every connection still triggers a lookup, so address changes are noticed.
//
// Start with dial.go.
package dial
