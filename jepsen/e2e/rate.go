package e2e

import (
	"sync"
	"time"
)

// Rate is the capacity of one direction of a link. All connections whose Condition has it share it.
type Rate struct {
	BitsPerSecond int64

	mu   sync.Mutex // guards free
	free time.Time  // when all earlier data has been sent
}

// reserve queues data, and returns the time until it has been sent. A nil Rate has no limit.
func (r *Rate) reserve(bytes int) time.Duration {
	if r == nil {
		return 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	wait := max(time.Until(r.free), 0) + time.Duration(8*bytes)*time.Second/time.Duration(r.BitsPerSecond)
	r.free = time.Now().Add(wait)
	return wait
}

// The link of a distant controller in each direction: that of a small machine in another city.
const (
	distantRate  = 20_000_000
	distantDelay = 10 * time.Millisecond
)

// DistantRoundTrip is the round trip to the controller of Options.Distant.
const DistantRoundTrip = 2 * distantDelay

// moveAway puts a controller behind a slow link for the life of the cluster.
func (c *Cluster) moveAway(far *Node) {
	in := Condition{Delay: distantDelay, Rate: &Rate{BitsPerSecond: distantRate}}
	out := Condition{Delay: distantDelay, Rate: &Rate{BitsPerSecond: distantRate}}
	for _, n := range c.Nodes {
		distance := func(d Direction) Condition {
			from, to := d.From, n.ID
			if d.Return {
				from, to = to, from
			}
			switch far.ID {
			case from:
				return out
			case to:
				return in
			}
			return Condition{}
		}
		n.Peers.setDistance(distance)
		n.HTTP.setDistance(distance)
	}
}

// setDistance adds a delay and a rate that Shape and Heal do not change. Without a fault, Direction.From is known
// only between controllers.
func (p *Proxy) setDistance(distance func(Direction) Condition) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.distance = distance
}

// transit reserves the links for a part of the data, and returns the time until it arrives.
func (p *Proxy) transit(c *link, back bool, fault Condition, bytes int) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	var always Condition
	if p.distance != nil && !fault.Drop {
		always = p.distance(Direction{Kind: c.kind, From: c.from, Return: back})
	}
	return fault.Delay + always.Delay + max(fault.Rate.reserve(bytes), always.Rate.reserve(bytes))
}
