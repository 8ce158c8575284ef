package session

import (
	"slices"

	"rcd/model"
	"rcd/wire"
)

// ServiceReporter is an optional Handler interface that lists, for each heartbeat, the service jobs
// that have become ready, sorted by job. It must not block.
type ServiceReporter interface {
	Services() []model.ServiceReport
}

// ServiceWatcher is an optional Handler interface for hosts that run health checks on services. Its
// methods must not block.
type ServiceWatcher interface {
	// SetFeatureLevel receives the number that determines which features the cluster has enabled,
	// from wire.HeartbeatAck.Level.
	SetFeatureLevel(level uint32)
	// Unready returns the service jobs that have been loading or failing their health checks for
	// some time. The agent reports them to the leader in wire.Heartbeat.Unready.
	Unready() []wire.UnreadyJob
}

// LevelBackend is an optional Backend interface that supplies the cluster's feature level, the
// number that determines which features are enabled. The leader passes it on to hosts. It must not
// block.
type LevelBackend interface {
	FeatureLevel() uint32
}

func (h *Hub) featureLevel() uint32 {
	if backend, ok := h.backend.(LevelBackend); ok {
		return backend.FeatureLevel()
	}
	return 0
}

// serviceReports lists the service jobs that have become ready, for a heartbeat.
func (s *linkSession) serviceReports() []model.ServiceReport {
	if handler, ok := s.link.handler.(ServiceReporter); ok {
		return handler.Services()
	}
	return nil
}

// reportReady sends a heartbeat at once if a service has become ready for requests since the last
// heartbeat.
func (s *linkSession) reportReady() error {
	for _, now := range s.serviceReports() {
		if !slices.ContainsFunc(s.ready, func(sent model.ServiceReport) bool { return sent.JobRef == now.JobRef }) {
			return s.heartbeat()
		}
	}
	return nil
}
