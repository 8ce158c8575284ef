package client

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"rcd/wire"
)

// backupPart is the size of the parts in which a backup is uploaded.
const backupPart = 256 << 10

// snapshotTimeout is how long a controller can take for a snapshot and a backup.
const snapshotTimeout = time.Minute

// Backup returns a backup of the lease table (fsm.ReadBackup); for admins. It contains secrets.
func (c *Client) Backup(ctx context.Context) ([]byte, error) {
	a, err := c.answer(ctx, &call{method: http.MethodGet, path: "/v1/backup", retryTimeout: c.retryTimeout, waits: answerTimeout})
	return a.body, err
}

// Snapshot makes one controller write a Raft snapshot, and a backup if it has scheduled ones; for admins.
// For nodeID see RaftStatus. A repeated request does no harm.
func (c *Client) Snapshot(ctx context.Context, nodeID string) (*wire.Snapshot, error) {
	r := &call{method: http.MethodPost, path: "/v1/raft/snapshot", retryTimeout: c.retryTimeout, transfer: snapshotTimeout, enough: inNoCluster}
	if nodeID != "" {
		var err error
		if r.only, err = c.find(ctx, nodeID); err != nil {
			return nil, err
		}
	}
	written, _, err := fetch[wire.Snapshot](ctx, c, r)
	return written, err
}

// Restore uploads a lease table (fsm.ReadBackupHeader) and restores it; for admins. It sets the upload in
// the request.
func (c *Client) Restore(ctx context.Context, table io.Reader, request wire.RestoreRequest) (*wire.Restored, error) {
	request.Upload, request.Parts = NewRequestID(), 0
	for part := make([]byte, backupPart); ; request.Parts++ {
		n, err := io.ReadFull(table, part)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil && !errors.Is(err, io.ErrUnexpectedEOF) {
			return nil, fmt.Errorf("read the backup: %w", err)
		}
		err = c.change(ctx, http.MethodPost, "/v1/backup/parts",
			wire.BackupPart{Upload: request.Upload, Number: request.Parts, Data: base64.StdEncoding.EncodeToString(part[:n])})
		if err != nil {
			return nil, err
		}
	}
	restored, _, err := fetch[wire.Restored](ctx, c, &call{method: http.MethodPost, path: "/v1/backup/restore", in: request,
		requestID: NewRequestID(), retryTimeout: c.retryTimeout, waits: answerTimeout})
	return restored, err
}
