// Package sandbox runs servers for tests and measurements, and removes their processes and files afterwards.
//
// Isolate gives a program its own network and process table, for servers that cannot be limited to loopback. A Site
// is the directory and the processes of one system.
//
// Start with Site.
package sandbox
