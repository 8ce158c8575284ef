package controller

import (
	"context"
	"net"
	"slices"
	"time"

	"rcd/internal/clock"
	"rcd/raftnode"
)

// withAddress returns the configuration with an address of this controller for the others, unless the
// join list contains it.
func (c Config) withAddress(listen net.Addr) Config {
	if c.Advertise != "" || slices.ContainsFunc(c.Join, func(p raftnode.Peer) bool { return p.ID == c.NodeID }) {
		return c
	}
	host, port, err := net.SplitHostPort(listen.String())
	if ip := net.ParseIP(host); err == nil && ip != nil && ip.IsUnspecified() {
		c.Advertise = net.JoinHostPort(ownAddress(), port)
	}
	return c
}

// ownAddress returns the address from which this machine connects to others, or the loopback address
// if it has no network.
func ownAddress() string {
	// Nothing is sent. The address is reserved for documentation (RFC 5737), so it uses the default
	// route.
	c, err := net.Dial("udp4", "192.0.2.1:9")
	if err != nil {
		return "127.0.0.1"
	}
	defer c.Close()
	return c.LocalAddr().(*net.UDPAddr).IP.String()
}

// addressEvery is how often a controller without a configured address checks that of its machine.
const addressEvery = 2 * time.Second

// followAddress replaces the address that withAddress has found when the machine loses it, or gets its first
// one, until ctx ends. A new default route alone, as that of a VPN, changes nothing.
func (c *Controller) followAddress(ctx context.Context, address string) {
	host, port, _ := net.SplitHostPort(address) // withAddress has joined them
	for clock.Sleep(ctx, addressEvery) == nil {
		if ip := net.ParseIP(host); !ip.IsLoopback() && !lostAddress(ip) {
			continue
		}
		if now := ownAddress(); now != host {
			c.log.Warn("the address of this machine has changed", "from", host, "to", now)
			host = now
			c.node.SetAddress(net.JoinHostPort(host, port))
		}
	}
}

// lostAddress reports whether this machine is known not to have an address.
func lostAddress(ip net.IP) bool {
	addresses, err := net.InterfaceAddrs()
	return err == nil && !slices.ContainsFunc(addresses, func(a net.Addr) bool {
		network, ok := a.(*net.IPNet)
		return ok && network.IP.Equal(ip)
	})
}
