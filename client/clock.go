package client

import (
	"net/http"
	"sync"
	"time"

	"rcd/wire"
)

// Clock tracks the cluster's time, as reported by the latest read of the cluster state. Use it to
// compute ages, because the local clock may be wrong. Set it in Options.Clock; clients of the same
// cluster can share one. The zero value is ready to use, and is safe for concurrent use.
type Clock struct {
	// Local supplies the time until the first response arrives. It defaults to time.Now.
	Local func() time.Time

	mu       sync.Mutex // guards the fields below
	reported time.Time  // zero before the first response
	received time.Time  // when the reported time arrived, by the local monotonic clock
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

// record stores the Date header of a response to a read of the cluster state. It ignores other
// responses, because they carry only the responding controller's local time.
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
