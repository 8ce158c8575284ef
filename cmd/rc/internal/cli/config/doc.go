// Package config connects rc to a cluster. It builds a client from the settings that package login
// reads, and updates the stored logins. It never prints a token.
//
// Start with Load in config.go.
package config
