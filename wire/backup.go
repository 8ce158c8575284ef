package wire

// BackupPart is the body of POST /v1/backup/parts.
type BackupPart struct {
	Upload string `json:"upload"` // ID that the client has chosen for the upload
	Number uint32 `json:"number"` // from 0; the parts are sent in this order
	Data   string `json:"data"`   // base64, of at most 256 KiB
}

// RestoreRequest is the body of POST /v1/backup/restore.
type RestoreRequest struct {
	Upload    string `json:"upload"`
	Parts     uint32 `json:"parts"`      // number of parts
	ClusterID string `json:"cluster_id"` // of the backup
	// Lost confirms that the cluster of the backup no longer exists. This cluster, which must be new,
	// replaces it, with its secret.
	Lost   bool     `json:"lost,omitempty"`
	Secret string   `json:"secret,omitempty"`
	Links  [][]byte `json:"links,omitempty"` // of its CA to earlier ones, from the backup
	// Queue restores the queued jobs of a lost cluster, too.
	Queue bool `json:"queue,omitempty"`
}

// Restored is the response to POST /v1/backup/restore.
type Restored struct {
	Generation uint64 `json:"generation"` // of the lease table
}

// Snapshot is the response to POST /v1/raft/snapshot.
type Snapshot struct {
	Node  string `json:"node"`
	Index uint64 `json:"index"`       // last entry of the log that the snapshot contains
	First uint64 `json:"first_index"` // oldest entry that the log still contains
	// Backup is the file on that controller with the new backup; omitted without scheduled backups.
	Backup string `json:"backup,omitempty"`
}

// CodeSnapshotFailed has the status 409: the controller could not write a snapshot or its backup.
const CodeSnapshotFailed = "snapshot_failed"
