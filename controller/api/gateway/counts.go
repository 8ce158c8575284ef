package gateway

import (
	"maps"
	"sync"
)

// Result is the outcome of a request to a service.
type Result uint8

// The outcomes of a request. "The program" is the service's HTTP server.
const (
	Served      Result = iota // the program's response was relayed, whatever its status
	Unavailable               // the request never reached the program
	Cut                       // the request or response was interrupted, possibly by the client
)

// String returns the result's label in metrics.
func (r Result) String() string { return [...]string{"served", "unavailable", "cut"}[r] }

// Count holds the number of authorized requests that this controller has received for one service.
type Count struct {
	Open  int64
	Ended [Cut + 1]int64 // by Result
}

// maxCounts bounds memory use: once this many services are tracked, the counters of services
// without open requests are discarded. Counts normally deletes the counters of removed services, so
// this limit is reached only if nothing calls Counts.
const maxCounts = 4096

type counts struct {
	mu sync.Mutex // guards the map and the counters in it
	of map[string]*Count
}

func (c *counts) begin(service string) *Count {
	c.mu.Lock()
	defer c.mu.Unlock()
	count := c.of[service]
	if count == nil {
		if len(c.of) >= maxCounts {
			maps.DeleteFunc(c.of, func(_ string, n *Count) bool { return n.Open == 0 })
		}
		count = new(Count)
		c.of[service] = count
	}
	count.Open++
	return count
}

func (c *counts) end(count *Count, result Result) {
	c.mu.Lock()
	defer c.mu.Unlock()
	count.Open--
	count.Ended[result]++
}

// Counts returns the request counters of each service that exists and has had a request.
func (g *Gateway) Counts() map[string]Count {
	table, all := g.cluster.Table(), map[string]Count{}
	g.counts.mu.Lock()
	defer g.counts.mu.Unlock()
	for name, count := range g.counts.of {
		if table.Service(name) == nil {
			delete(g.counts.of, name)
		} else {
			all[name] = *count
		}
	}
	return all
}
