package gateway

import (
	"maps"
	"sync"
	"time"

	"rcd/fsm"
	"rcd/model"
	"rcd/wire"
)

// shownPath is the number of bytes of a path that the owner of a service sees.
const shownPath = 200

// isMetrics reports whether Prometheus scrapes a path. Starlette redirects it to the second form.
func isMetrics(path string) bool { return path == "/metrics" || path == "/metrics/" }

// refuseScrape returns a refusal for a request that must not wake a service.
func refuseScrape(s *model.Service, call wire.ServiceCall) *wire.ServiceRefusal {
	if s.State != model.ServiceSleeping || !call.Probe || !isMetrics(call.Path) {
		return nil
	}
	return refusal(wire.CodeServiceUnavailable, 0, "service %q is sleeping, and a request for /metrics does not wake it; request another path first", s.Name)
}

// uses has the last request that has kept each service awake or has woken it, on the leader.
type uses struct {
	mu   sync.Mutex // guards last
	last map[string]use
}

type use struct {
	wire.ServiceUse
	owner string // another user can get the name of the service
	term  uint64 // other leaders may have had later requests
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

// LastUse returns wire.Service.LastRequest on the leader, or nil. now is the cluster time.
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
