//go:build !linux || race

package socket

import "net"

// Direct returns c. Other systems have no stable system calls, and the race detector would not know that a read happens
// after the write of its data.
func Direct(c net.Conn) net.Conn { return c }
