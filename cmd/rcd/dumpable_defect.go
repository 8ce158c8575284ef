//go:build defect

package main

// dumpable lets a chaos run without root read /proc/PID/fd. To cut a link, it must know which process
// has opened each connection.
const dumpable = 1
