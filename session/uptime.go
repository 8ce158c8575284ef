package session

// UptimeBackend is an optional Backend interface that supplies the cluster's uptime. The leader
// passes it on to hosts, which use it to expire job directories. It must not block.
type UptimeBackend interface {
	UptimeMS() int64
}

// UptimeWatcher is an optional Handler interface for hosts that expire files based on the cluster's
// uptime.
type UptimeWatcher interface {
	// SetUptime receives wire.HeartbeatAck.UptimeMS, if the leader reports it. It must not block.
	SetUptime(ms int64)
}

func (h *Hub) uptimeMS() int64 {
	if backend, ok := h.backend.(UptimeBackend); ok {
		return backend.UptimeMS()
	}
	return 0
}

func (s *linkSession) reportUptime(ms int64) {
	if handler, ok := s.link.handler.(UptimeWatcher); ok && ms > 0 {
		handler.SetUptime(ms)
	}
}
