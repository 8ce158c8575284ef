// Package systemd reads the state of the machine from systemd. It changes nothing, and on a machine
// without systemd it starts no program.
package systemd
