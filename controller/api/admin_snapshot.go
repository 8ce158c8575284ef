package api

import (
	"context"
	"net/http"
	"time"

	"rcd/controller/api/auth"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

// snapshotWithin is the timeout for writing a snapshot and its backup.
const snapshotWithin = time.Minute

func (s *server) snapshotRoute() route {
	return route{
		pattern: "POST /v1/raft/snapshot", role: model.RoleAdmin, read: s.snapshot, edge: true, local: true,
		summary:  "Write a snapshot on this controller and compact its Raft log, even without a leader. If backups are scheduled, also write a backup.",
		response: wire.Snapshot{}, codes: []command.Code{wire.CodeSnapshotFailed, wire.CodeNotInCluster, wire.CodeHalted},
	}
}

func (s *server) snapshot(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
	ctx, cancel := context.WithTimeout(r.Context(), snapshotWithin)
	defer cancel()
	if err := s.ifHalted(); err != nil {
		return err
	}
	if s.backend.RaftStatus(ctx).Waiting != "" {
		return s.notInCluster(ctx, "no state for a snapshot")
	}
	written, err := s.backend.Snapshot(ctx)
	if err != nil {
		return refuse(wire.CodeSnapshotFailed, "%v", err)
	}
	s.Logger.Info("snapshot written on request", "index", written.Index, "by", who.Name)
	return s.send(w, reply{status: http.StatusOK, body: written, index: written.Index, leader: s.backend.Leader().ID})
}
