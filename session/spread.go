package session

import (
	"math/rand/v2"
	"sync/atomic"
	"time"

	"rcd/model"
)

const (
	// hostsAtOnce is how many hosts may reconnect to a new leader simultaneously. Admitting that
	// many takes less CPU time than one Raft heartbeat interval.
	hostsAtOnce = 32
	// spreadPerHost is how much each additional host lengthens the reconnect spread. A handshake
	// and admission take about 1 ms of CPU time, so reconnections use a tenth of a core.
	spreadPerHost = 10 * time.Millisecond
	// maxSpread caps the reconnect spread, however long the holdoff is.
	maxSpread = time.Minute
)

// ReconnectSpread returns the period over which the hosts of a cluster spread their connections to a
// new leader. It is 0 for a small cluster, and at most half of the holdoff.
func ReconnectSpread(hosts int, settings model.Settings) time.Duration {
	holdoff := time.Duration(settings.HoldoffMS) * time.Millisecond
	return min(time.Duration(max(hosts-hostsAtOnce, 0))*spreadPerHost, holdoff/2, maxSpread)
}

// SpreadBackend is a Backend that tells its agents the ReconnectSpread of the cluster. It must not block.
type SpreadBackend interface {
	ReconnectSpread() time.Duration
}

func (h *Hub) spreadMS() int64 {
	if backend, ok := h.backend.(SpreadBackend); ok {
		return backend.ReconnectSpread().Milliseconds()
	}
	return 0
}

// spread holds the latest ReconnectSpread that an agent has received from a leader. It is safe for
// concurrent use.
type spread struct{ ms atomic.Int64 }

func (s *spread) set(ms int64) { s.ms.Store(min(max(ms, 0), maxSpread.Milliseconds())) }

func (s *spread) period() time.Duration { return time.Duration(s.ms.Load()) * time.Millisecond }

// delay returns a random delay within the remainder of the spread period that began at since.
func (s *spread) delay(since time.Time) time.Duration {
	return rand.N(max(s.period()-time.Since(since), 0) + 1)
}
