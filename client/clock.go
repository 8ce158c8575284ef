package client

import (
	"net/http"
	"sync"
	"time"

	"rcd/wire"
)

// Clock is the time of a cluster, as its last response with a state has reported it. Compute ages from it,
// because the clock of this machine may be wrong. Set it in Options.Clock; several clients of one cluster
// can share it. The zero value is ready for use, also concurrently.
type Clock struct {
	// Local returns the time before the first response; nil means time.Now.
	Local func() time.Time

	mu       sync.Mutex // guards the fields below
	reported time.Time  // zero before the first response
	received time.Time  // by the monotonic clock of this machine
}

// Now returns the time of the cluster, to about one second.
func (c *Clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case !c.reported.IsZero():
		return c.reported.Add(time.Since(c.received))
	case c.Local != nil:
		return c.Local()
	}
	return time.Now()
}

// record stores the time of a response to a read of the state. Other responses have only the time of one
// controller, as do all those of older controllers.
func (c *Clock) record(r *call, h http.Header) {
	if c == nil || r.method != http.MethodGet || h.Get(wire.HeaderIndex) == "" {
		return
	}
	at, err := http.ParseTime(h.Get("Date"))
	if err != nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.reported, c.received = at, time.Now()
}
