package controller

import (
	"os"
	"slices"
	"time"

	"rcd/fsm"
	"rcd/raftnode"
)

// KnowsOthers reports whether the configuration or the data directory names another controller, which may
// have been removed since. It works with a damaged log, and changes nothing.
func (c Config) KnowsOthers() bool {
	credentials, _ := readCredentials(c) // damaged ones name none
	isOther := func(p raftnode.Peer) bool { return p.ID != c.NodeID }
	return credentials.ClusterID != "" || slices.ContainsFunc(c.Join, isOther) || raftnode.KnowsOthers(c.DataDir)
}

// NewestBackup returns the newest complete backup in Backups.Dir that belongs to the cluster of the data
// directory, or "". It works with a damaged log, and changes nothing.
func (c Config) NewestBackup() (path string, saved time.Time) {
	credentials, _ := readCredentials(c)
	_, cluster := raftnode.Stored(c.DataDir)
	paths, _ := c.Backups.list(c.NodeID) // there may be no directory
	for _, path := range slices.Backward(paths) {
		header, err := verifyBackup(path)
		// A restored cluster writes the ID of the lost one into its backups, so that only the secret matches.
		if err == nil && (header.Cluster == cluster || header.Secret == credentials.Secret) {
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
