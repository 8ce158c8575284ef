// Package dial opens TCP connections to controllers, also while name servers are slow or gone.
//
// A resolver waits 5 s for a dead name server before it asks the next one, which is longer than an
// attempt to connect lasts. So a look-up outlives the attempt that began it, and meanwhile the last known
// addresses are used. Each connection still causes a look-up, so a name that moves is followed.
package dial
