package controller

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"rcd/internal/net/mux"
	"rcd/raftnode"
)

// OpenRecovery opens the data directory of a stopped controller for rcd recover, and requests the last
// entries of the other controllers. clusterKey is RCD_CLUSTER_KEY.
func OpenRecovery(ctx context.Context, dataDir, clusterKey string) (*raftnode.Recovery, error) {
	r, err := raftnode.OpenRecovery(dataDir)
	if err != nil {
		return nil, err
	}
	if _, err := os.Stat(filepath.Join(dataDir, credentialsFile)); err != nil && clusterKey == "" {
		return nil, errors.Join(fmt.Errorf("%s has no credentials of its cluster; set RCD_CLUSTER_KEY to the value that rcd serve has", dataDir), r.Close())
	}
	credentials, err := loadCredentials(Config{DataDir: dataDir, ClusterKey: clusterKey})
	if err != nil {
		return nil, errors.Join(err, r.Close())
	}
	keyring, err := credentials.keyring(r.Self.NodeID, nil)
	if err != nil {
		return nil, errors.Join(err, r.Close())
	}
	r.Query(ctx, &mux.Dialer{TLS: keyring.Client()})
	return r, nil
}
