package client

import (
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"

	"rcd/internal/net/dial"
	"rcd/wire"
)

// memberList tracks the cluster's controller addresses, and calls Options.ControllersChanged when
// they change.
type memberList struct {
	changed func([]string) // may be nil

	mu    sync.Mutex // guards known, and is held while changed runs
	known []string   // sorted
}

// record reads the controller addresses from a response header, and calls changed if they differ
// from the known ones. from is the address that responded, or "". A list that the client cannot use
// is ignored.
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

// usableAddresses returns which addresses to store, given those that a controller announced. from
// is the address that responded, or "". It is always kept, because it is the only address known to
// work from this machine. Loopback addresses announced by a remote controller are dropped, because
// they would lead this machine to itself.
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
	case dial.IsLoopback(from):
		// Put a loopback address last, so that the announced addresses are tried first. Once one of
		// them responds, the next call drops the loopback address.
		return append(usable, from)
	}
	return slices.Insert(usable, 0, from)
}

// UsableAddresses returns which addresses to store, given the controller addresses announced in the
// latest response. It includes the address that responded, and omits loopback addresses that belong
// to another machine.
func (c *Client) UsableAddresses(announced []string) []string {
	return usableAddresses(announced, c.preferred().address())
}
