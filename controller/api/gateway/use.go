package gateway

import (
	"maps"
	"sync"
	"time"

	"rcd/fsm"
	"rcd/model"
	"rcd/wire"
)

// shownPath is how many bytes of a request's path are recorded for the service's owner to see.
const shownPath = 200

// isMetrics reports whether path is the one that Prometheus scrapes. Starlette redirects /metrics
// to /metrics/, so both count.
func isMetrics(path string) bool { return path == "/metrics" || path == "/metrics/" }

// refuseScrape returns an error for a metrics scrape of a service that was stopped for being idle,
// because monitoring must not restart the service.
func refuseScrape(s *model.Service, call wire.ServiceCall) *wire.ServiceRefusal {
	if s.State != model.ServiceSleeping || !call.Probe || !isMetrics(call.Path) {
		return nil
	}
	return refusal(wire.CodeServiceUnavailable, 0, "service %q is sleeping, and a request for /metrics does not wake it; request another path first", s.Name)
}

// uses holds, for each service, the last request that counted as activity. Such a request restarts
// a service that was stopped for being idle, or keeps a running one from being stopped. Only the
// leader records requests.
type uses struct {
	mu   sync.Mutex // guards last
	last map[string]use
}

type use struct {
	wire.ServiceUse
	owner string // detects that another user has reused the service name
	term  uint64 // detects a leader change, after which this may not be the last request
}

func (u *uses) record(table *fsm.View, s *model.Service, call wire.ServiceCall, at time.Time) {
	if call.Probe && s.State != model.ServiceSleeping {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if len(u.last) > model.MaxServices {
		maps.DeleteFunc(u.last, func(name string, _ use) bool { return table.Service(name) == nil })
	}
	if !at.Before(u.last[s.Name].At) { // a request that waits is recorded at each attempt
		u.last[s.Name] = use{wire.ServiceUse{At: at, Caller: call.Caller.Name, Path: call.Path}, s.Identity, table.Term()}
	}
}

// LastUse returns the last request that counted as activity for a service, or nil if it is unknown.
// Only the leader knows it. now is the current time by the cluster's clock, to which the request's
// timestamp is converted.
func (g *Gateway) LastUse(s *model.Service, now time.Time) *wire.ServiceUse {
	g.uses.mu.Lock()
	last, known := g.uses.last[s.Name]
	g.uses.mu.Unlock()
	if !known || last.owner != s.Identity || last.term != g.cluster.Table().Term() {
		return nil
	}
	last.At = now.Add(-time.Since(last.At)).UTC().Truncate(time.Second)
	return &last.ServiceUse
}
