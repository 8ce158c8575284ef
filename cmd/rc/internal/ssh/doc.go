// Package ssh writes the key, the known hosts and the configuration with which OpenSSH reaches holds and
// jobs. It adds one line to the configuration of the user, and never changes the rest.
//
// Start with files.go. hosts.go decides which hosts are those of rc, and user.go reads the configuration of the user.
package ssh
