package controller

import (
	"os"
	"slices"
	"time"

	"rcd/fsm"
	"rcd/raftnode"
)

// CredentialsError means that a controller cannot start because the file that holds the cluster
// secret is corrupt. Its message ends with advice that applies only if the cluster has other
// controllers.
type CredentialsError struct {
	Path  string
	Cause error // the underlying error, without the advice
}

func (e *CredentialsError) Error() string { return e.Cause.Error() + "; run rcd join again" }

func (e *CredentialsError) Unwrap() error { return e.Cause }

// KnowsOthers reports whether the configuration or the data directory refers to another controller,
// even one that has since been removed. It works with a corrupt Raft log and modifies nothing.
func (c Config) KnowsOthers() bool {
	credentials, _ := readCredentials(c) // corrupt credentials count as empty
	isOther := func(p raftnode.Peer) bool { return p.ID != c.NodeID }
	return credentials.ClusterID != "" || slices.ContainsFunc(c.Join, isOther) || raftnode.KnowsOthers(c.DataDir)
}

// NewestBackup returns the newest complete backup in Backups.Dir that belongs to the cluster of the data
// directory, or "". It works with a damaged log, and changes nothing.
func (c Config) NewestBackup() (path string, saved time.Time) {
	credentials, _ := readCredentials(c)
	_, cluster := raftnode.Stored(c.DataDir)
	paths, _ := c.Backups.list(c.NodeID) // the directory may not exist
	for _, path := range slices.Backward(paths) {
		header, err := verifyBackup(path)
		// A cluster that was restored from a backup writes the original cluster's ID into its own
		// backups, so they can be recognized only by the cluster secret. If the secret is unknown,
		// accept any backup. Matching by ID alone would select the backup that the new, still empty
		// cluster wrote before the restore.
		matches := header.Cluster == cluster || header.Secret == credentials.Secret
		if err == nil && (matches || credentials.Secret == "") {
			return path, time.UnixMilli(header.SavedMS)
		}
	}
	return "", time.Time{}
}

func verifyBackup(path string) (fsm.BackupHeader, error) {
	file, err := os.Open(path)
	if err != nil {
		return fsm.BackupHeader{}, err
	}
	defer func() { _ = file.Close() }()
	header, _, err := fsm.ReadBackup(file)
	return header, err
}
