package client

import (
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"

	"rcd/wire"
)

// memberList implements Options.ControllersChanged.
type memberList struct {
	changed func([]string) // may be nil

	mu    sync.Mutex // guards known, and is held while changed runs
	known []string   // sorted
}

// record reads the addresses in the header of a response. It ignores a list that a client cannot use.
func (m *memberList) record(h http.Header) {
	if m.changed == nil {
		return
	}
	addresses := strings.Split(h.Get(wire.HeaderControllers), ",")
	if len(addresses) > maxControllers {
		return
	}
	for _, address := range addresses {
		if _, _, err := net.SplitHostPort(address); err != nil {
			return
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if sorted := slices.Sorted(slices.Values(addresses)); !slices.Equal(sorted, m.known) {
		m.known = sorted
		m.changed(addresses)
	}
}
