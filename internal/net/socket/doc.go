// Package socket reduces the CPU time that a connection spends on system calls. It never changes or
// delays data: a write returns once the kernel has accepted all of it.
//
// Start with TLS, which reads and writes many TLS records with one system call.
package socket
