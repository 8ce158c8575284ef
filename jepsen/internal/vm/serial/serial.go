// Package serial defines the messages that a test exchanges with its virtual machine. Each message
// is one line of JSON.
package serial

// Port is the device of the guest. The first serial port is its console.
const Port = "/dev/ttyS1"

// Request asks the guest to run a script with bash -e, as root.
type Request struct {
	ID     uint64
	Script string
}

// Response is the result of a request, or the first message after a boot.
type Response struct {
	Booted bool
	ID     uint64
	Output string // stdout and stderr
	Code   int    // -1 after a signal
}
