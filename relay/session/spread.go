package session

import (
	"math/rand/v2"
	"sync/atomic"
	"time"

	"rcd/model"
)

const (
	// hostsAtOnce is the largest cluster whose hosts all reconnect to a new leader at the same
	// time. Accepting that many hosts takes less CPU time than one Raft heartbeat interval.
	hostsAtOnce = 32
	// spreadPerHost is how much each host beyond hostsAtOnce lengthens the period over which hosts
	// reconnect to a new leader. Accepting a host, including the handshake, takes about 1 ms of CPU
	// time, so reconnections use a tenth of a core.
	spreadPerHost = 10 * time.Millisecond
	// maxSpread caps the period over which hosts reconnect to a new leader, whatever the cluster's
	// size and settings.
	maxSpread = time.Minute
)

// ReconnectSpread returns the period over which the hosts of a cluster spread their connections to
// a new leader. It is 0 for a small cluster. It is at most half of the holdoff, the time that hosts
// have to reconnect after an election before their jobs can be marked lost.
func ReconnectSpread(hosts int, settings model.Settings) time.Duration {
	holdoff := time.Duration(settings.HoldoffMS) * time.Millisecond
	return min(time.Duration(max(hosts-hostsAtOnce, 0))*spreadPerHost, holdoff/2, maxSpread)
}

// spread holds the period over which hosts stagger their connections to a new leader, as last
// received from a leader. It is safe for concurrent use.
type spread struct{ ms atomic.Int64 }

func (s *spread) set(ms int64) { s.ms.Store(min(max(ms, 0), maxSpread.Milliseconds())) }

func (s *spread) period() time.Duration { return time.Duration(s.ms.Load()) * time.Millisecond }

// delay returns how long this host should wait before reconnecting: a random part of what remains
// of the period for staggered reconnections, which began at since.
func (s *spread) delay(since time.Time) time.Duration {
	return rand.N(max(s.period()-time.Since(since), 0) + 1)
}
