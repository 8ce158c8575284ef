package dial

import (
	"net"
	"slices"
	"strings"
)

// IsLoopback reports whether HOST:PORT works only on one machine.
func IsLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address) // "" after an error
	return strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()
}

// IsRemote reports whether the peer at IP:PORT may be on another machine. It is false for the peer of a
// Unix socket.
func IsRemote(peer string) bool {
	host, _, _ := net.SplitHostPort(peer) // "" after an error
	host, _, _ = strings.Cut(host, "%")   // the zone of a link-local address
	ip := net.ParseIP(host)
	return ip != nil && !ip.IsLoopback()
}

// Fallbacks returns where the controller of one of these addresses listens if it runs on this machine:
// 127.0.0.1 with each port for which the list has no loopback address. Any program may listen there, so
// check its certificate before you send anything.
func Fallbacks(addresses []string) (fallbacks []string) {
	var ports []string
	for _, address := range addresses {
		if _, port, err := net.SplitHostPort(address); err == nil && IsLoopback(address) {
			ports = append(ports, port)
		}
	}
	for _, address := range addresses {
		if _, port, err := net.SplitHostPort(address); err == nil && !slices.Contains(ports, port) {
			ports = append(ports, port)
			fallbacks = append(fallbacks, net.JoinHostPort("127.0.0.1", port))
		}
	}
	return fallbacks
}
