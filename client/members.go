package client

import (
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"

	"rcd/internal/dial"
	"rcd/wire"
)

// memberList implements Options.ControllersChanged.
type memberList struct {
	changed func([]string) // may be nil

	mu    sync.Mutex // guards known, and is held while changed runs
	known []string   // sorted
}

// record reads the addresses in the header of a response from an address, which may be "". It ignores a list
// that a client cannot use.
func (m *memberList) record(h http.Header, from string) {
	if m.changed == nil {
		return
	}
	addresses := strings.Split(h.Get(wire.HeaderControllers), ",")
	for _, address := range addresses {
		if _, _, err := net.SplitHostPort(address); err != nil {
			return
		}
	}
	if addresses = usableAddresses(addresses, from); len(addresses) == 0 || len(addresses) > maxControllers {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if sorted := slices.Sorted(slices.Values(addresses)); !slices.Equal(sorted, m.known) {
		m.known = sorted
		m.changed(addresses)
	}
}

// usableAddresses returns the addresses to store after a controller has announced some in a response from an
// address, which may be "". That one stays, because it is the only one that is known to work here. A controller
// of an earlier version that has started without a network announces loopback to all machines.
func usableAddresses(announced []string, from string) []string {
	usable := slices.Clone(announced)
	if from == "" {
		return usable
	}
	if !dial.IsLoopback(from) {
		usable = slices.DeleteFunc(usable, dial.IsLoopback)
	}
	switch {
	case slices.Contains(usable, from):
		return usable
	case dial.IsLoopback(from): // last, so that it is dropped again when an announced address works
		return append(usable, from)
	}
	return slices.Insert(usable, 0, from)
}

// UsableAddresses returns the addresses to store after the last response has named those of the controllers:
// with the address that has responded, and without loopback addresses of another machine.
func (c *Client) UsableAddresses(announced []string) []string {
	return usableAddresses(announced, c.preferred().address())
}
