package api

import (
	"context"
	"encoding/base64"
	"math"
	"net/http"
	"strconv"
	"time"

	"rcd/controller/api/auth"
	"rcd/fsm/command"
	"rcd/model"
	"rcd/wire"
)

func (s *server) backupRoutes() []route {
	return []route{
		{
			pattern: "GET /v1/backup", role: model.RoleAdmin, read: s.backup, edge: true,
			summary: "Download a backup of the cluster state. It contains secrets: the cluster key and job environment variables.",
			query:   staleParams, response: contentType("application/octet-stream"),
		}, {
			pattern: "POST /v1/backup/parts", role: model.RoleAdmin, write: change(s.backupPart), large: true,
			summary: "Upload one part of a backup before restoring it.",
			request: wire.BackupPart{}, codes: []command.Code{command.RestoreRefused},
		}, {
			pattern: "POST /v1/backup/restore", role: model.RoleAdmin, write: change(s.restoreBackup),
			summary: "Restore the uploaded backup.",
			request: wire.RestoreRequest{}, response: wire.Restored{}, codes: []command.Code{command.RestoreRefused, wire.CodeMemberSilent},
		},
		s.snapshotRoute(),
	}
}

// backup responds with a backup.
func (s *server) backup(w http.ResponseWriter, r *http.Request, who auth.Identity) error {
	v, err := s.viewFor(r, false)
	if err != nil {
		return err
	}
	if err := admit(r.Context(), backupBytes); err != nil {
		return err
	}
	about := v.reply(w, nil)
	w.Header().Set(wire.HeaderIndex, strconv.FormatUint(about.index, 10))
	w.Header().Set(wire.HeaderLeader, about.leader)
	w.Header().Set("Content-Type", "application/octet-stream")
	unbuffered(w)
	s.Logger.Info("sending a backup on request", "by", who.Name, "address", who.Address)
	err = v.WriteBackup(newLogWriter(w), s.backend.BackupHeader())
	if err == nil && r.Method == http.MethodGet {
		s.backend.RecordBackup()
	}
	return err
}

// backupPart stores a part of a backup. The audit contains only the restore.
func (s *server) backupPart(ctx context.Context, c *call, in wire.BackupPart) (any, error) {
	data, err := base64.StdEncoding.DecodeString(in.Data)
	if err != nil {
		return nil, badRequest("data is not valid base64: %v", err)
	}
	quiet := *c
	quiet.who = auth.Identity{Scope: c.who.Scope}
	_, err = s.propose(ctx, &quiet, &command.BackupPart{Upload: in.Upload, Number: in.Number, Data: data})
	c.index = quiet.index
	return nil, err
}

// restoreBackup restores the uploaded backup of this cluster, or of a lost one that this cluster
// replaces.
func (s *server) restoreBackup(ctx context.Context, c *call, in wire.RestoreRequest) (any, error) {
	body := &command.BackupRestore{Upload: in.Upload, Parts: in.Parts, Queue: in.Queue}
	if own := s.backend.BackupHeader().Cluster; in.ClusterID != own {
		if !in.Lost {
			return nil, refuse(string(command.RestoreRefused),
				"the backup is of cluster %q, and this is cluster %q; if that cluster no longer exists, confirm that this one replaces it", in.ClusterID, own)
		}
		body.Lost = in.ClusterID
		// The lease table checks this too, but only after the CA has changed.
		now, err := s.viewOnce(ctx, ReadOptions{})
		if err != nil {
			return nil, err
		}
		if now.LastJob() > 0 || len(now.Agents()) > 0 {
			return nil, refuse(string(command.RestoreRefused), "the backup is of another cluster, and this one already has hosts or jobs; restore it into a new cluster")
		}
		s.awaitLevel(ctx)
		// The agents can connect only after the restore, because it changes the ID of this cluster.
		err = s.changeCA(ctx, c, func(record func(string) error) error { return s.backend.AdoptSecret(ctx, in.Secret, in.Links, record) })
		if err != nil {
			return nil, err
		}
	}
	if _, err := s.propose(ctx, c, body); err != nil {
		return nil, err
	}
	v, err := s.viewOnce(ctx, ReadOptions{Stale: true}) // this controller has applied the change
	if err != nil {
		return nil, err
	}
	return wire.Restored{Generation: v.Generation()}, nil
}

// levelWithin is how long a new cluster can take to reach its feature level.
const levelWithin = 10 * time.Second

// awaitLevel waits until the cluster uses the feature level that all its controllers support, because a backup may need it.
func (s *server) awaitLevel(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, levelWithin)
	defer cancel()
	for {
		if v, err := s.viewOnce(ctx, ReadOptions{Stale: true}); err == nil {
			lowest := uint32(math.MaxUint32)
			for _, m := range v.Members() {
				lowest = min(lowest, m.Supports)
			}
			if lowest == v.FeatureLevel() {
				return
			}
		}
		if !pause(ctx) {
			return
		}
	}
}
