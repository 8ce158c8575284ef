// Package sandbox runs servers for tests and benchmarks, and cleans up their processes and files.
//
// Isolate runs a program in its own network and PID namespaces, for servers that cannot be
// restricted to loopback.
//
// Start with Site, which owns the directory and processes of one system under test.
package sandbox
