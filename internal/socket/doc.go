// Package socket reduces the processor time that a connection needs for its system calls. It never changes or delays
// the data: a write returns when the kernel has all of it.
//
// Start with TLS, which helps large messages.
package socket
