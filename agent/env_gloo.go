package agent

import (
	"context"
	"net"
	"os"
	"slices"
	"strings"
	"time"
)

// glooInterfaceEnv names the network interface on which Gloo listens. Without it, Gloo uses the address of
// the host name, which is 127.0.1.1 on Debian and Ubuntu.
const glooInterfaceEnv = "GLOO_SOCKET_IFNAME"

// resolveTimeout limits how long a name server can delay the start of a job.
const resolveTimeout = 5 * time.Second

// interfaceForJobs returns the network interface at which the other hosts of a job reach this one, or "".
// It is the one with the configured address. If no interface has that, as behind NAT, it is the one with
// the address from which the host reaches the first host of the job, or else a controller.
func interfaceForJobs(ctx context.Context, configured, master string, controllers []string) string {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	addresses, _ := net.DefaultResolver.LookupIP(ctx, "ip", configured) // it may be empty
	for _, ip := range addresses {
		if name := interfaceWith(ip); name != "" {
			return name
		}
	}
	if net.ParseIP(master).IsLoopback() { // all hosts are on this machine
		return "lo"
	}
	for _, peer := range append([]string{net.JoinHostPort(master, "9")}, controllers...) {
		conn, err := new(net.Dialer).DialContext(ctx, "udp", peer) // selects a route, and sends nothing
		if err != nil {
			continue
		}
		source := conn.LocalAddr().(*net.UDPAddr).IP
		_ = conn.Close()
		if name := interfaceWith(source); name != "" {
			return name
		}
	}
	// The first host is also the controller, and its name is that of the loopback here.
	routes, _ := os.ReadFile("/proc/net/route")
	return mainInterface(string(routes))
}

// mainInterface returns the interface of the default route, or else the only one with routes, or "".
func mainInterface(routes string) string {
	const maskColumn = 7
	var names []string
	for _, line := range strings.Split(routes, "\n")[1:] { // after the heading
		fields := strings.Fields(line)
		if len(fields) <= maskColumn || fields[0] == "*" { // a route that rejects
			continue
		}
		if fields[maskColumn] == "00000000" {
			return fields[0]
		}
		names = append(names, fields[0])
	}
	if len(slices.Compact(names)) != 1 {
		return ""
	}
	return names[0]
}

// interfaceWith returns the interface that has an address, or "" if there is none but the loopback.
func interfaceWith(ip net.IP) string {
	all, _ := net.Interfaces() // then Gloo keeps its own choice
	for _, link := range all {
		addresses, _ := link.Addrs()
		for _, address := range addresses {
			if n, ok := address.(*net.IPNet); ok && n.IP.Equal(ip) && link.Flags&net.FlagLoopback == 0 {
				return link.Name
			}
		}
	}
	return ""
}
