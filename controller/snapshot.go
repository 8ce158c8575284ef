package controller

import (
	"context"
	"fmt"

	"rcd/wire"
)

// Snapshot implements api.Backend. It writes a Raft snapshot on this controller, and also a
// backup if a backup directory is configured.
func (c *Controller) Snapshot(ctx context.Context) (wire.Snapshot, error) {
	if err := c.node.Snapshot(ctx); err != nil {
		if replay := c.node.Replay(); replay.Active && ctx.Err() != nil {
			return wire.Snapshot{}, fmt.Errorf("controller %s has written no snapshot yet, because it is replaying its log (entry %d of %d); try again later",
				c.config.NodeID, replay.Applied, replay.Target)
		}
		return wire.Snapshot{}, fmt.Errorf("controller %s has written no snapshot: %w; check its disk and its log", c.config.NodeID, err)
	}
	stats := c.node.Stats()
	written := wire.Snapshot{Node: c.config.NodeID, Index: stats.SnapshotIndex, First: stats.FirstIndex}
	if c.config.Backups.Dir == "" {
		return written, nil
	}
	var err error
	if written.Backup, err = c.backupNow(ctx); err != nil {
		return written, fmt.Errorf("controller %s has written a snapshot, but its backup in %s failed: %w; see: rc status", c.config.NodeID, c.config.Backups.Dir, err)
	}
	return written, nil
}
