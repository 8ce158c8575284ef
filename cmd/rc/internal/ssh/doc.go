// Package ssh writes the key, known hosts and configuration that OpenSSH needs to connect to holds
// and jobs. It adds one Include line to the user's SSH configuration and never changes the rest.
//
// Start with files.go. hosts.go decides which host names belong to rc, and user.go reads the user's
// configuration.
package ssh
