package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"rcd/cmd/rcd/internal/setup"
	"rcd/controller"
	"rcd/internal/clock"
	"rcd/internal/disk/durable"
	"rcd/internal/net/localsock"
)

// memberRecord records that a data directory has been in a cluster with other controllers. It is stored
// outside of the directory, because an empty one looks like the first start, which creates a cluster.
// A controller that has always been alone has none: no second cluster can result, and scripts empty
// such a directory to begin again.
type memberRecord struct {
	ClusterID string `json:"cluster_id"`
	Data      string `json:"data"` // for operators; the name of the file may not show it
}

// memberCheckInterval is the interval at which a controller checks whether its cluster has others.
// A new one needs several seconds to get a vote.
const memberCheckInterval = 500 * time.Millisecond

// memberFiles returns the possible places of the record of a data directory, the safest first:
//
//  1. /var/lib/rcd-member, if it exists. The service creates it, and it stays if the disk of the data
//     directory is not mounted.
//  2. Beside the data directory.
//  3. A hidden file inside it, which rm DIR/* leaves. A service with the unit of a released version
//     can write nowhere else.
func memberFiles(data string) (paths []string) {
	data = filepath.Clean(data)
	sum := sha256.Sum256([]byte(data))
	for _, dir := range localsock.ControllerDirs() {
		paths = append(paths, filepath.Join(dir+"-member", fmt.Sprintf("%x.json", sum[:4])))
	}
	return append(paths, data+".member", filepath.Join(data, ".member"))
}

// checkMember returns an error if a controller that has been a member of a cluster would create
// another one. The same applies to a machine that has begun to join.
func checkMember(config controller.Config) error {
	if !config.CreatesCluster() {
		return nil
	}
	var found []string
	cluster := "a cluster"
	for _, path := range memberFiles(config.DataDir) {
		if _, err := os.Stat(path); err != nil {
			continue
		}
		found = append(found, path)
		if id := readMember(path).ClusterID; id != "" {
			cluster = "cluster " + id
		}
	}
	if found == nil {
		return setup.CheckNotJoining("/", config.DataDir)
	}
	return fmt.Errorf("this machine was a controller of %s, but %s has lost its data; if its disk is not mounted, mount it; "+
		"to return to the cluster, run rc raft remove %s on another controller, and rcd join with a new code here; "+
		"to start a new cluster, including to restore a backup, run: rm %s", cluster, config.DataDir, config.NodeID, strings.Join(found, " "))
}

// readMember returns the zero value for a file that is missing or damaged.
func readMember(path string) (record memberRecord) {
	if data, err := os.ReadFile(path); err == nil {
		_ = json.Unmarshal(data, &record)
	}
	return record
}

// recordMember waits until the controller is in a cluster with others or ctx ends, and writes the record.
func recordMember(ctx context.Context, logger *slog.Logger, node *controller.Controller, config controller.Config) {
	for node.ClusterSize() < 2 {
		if clock.Sleep(ctx, memberCheckInterval) != nil {
			return
		}
	}
	err := writeMember(memberRecord{ClusterID: node.Cluster().ID, Data: config.DataDir})
	if err != nil && config.BootstrapExpect <= 1 { // with a join list, it would wait for the others
		logger.Warn("cannot record outside of the data directory that this machine is in a cluster, so it would create a new one after the loss "+
			"of that directory; install the current rcd-serve.service, or let this user write one of these files", "err", err)
	}
}

// writeMember writes the record to the first place that accepts it. It returns an error unless that is
// outside of the data directory.
func writeMember(record memberRecord) error {
	text, err := json.Marshal(record)
	if err != nil {
		return err
	}
	var errs []error
	paths := memberFiles(record.Data)
	for i, path := range paths {
		if readMember(path) != record {
			if err := durable.WriteFile(path, append(text, '\n'), 0o600); err != nil {
				errs = append(errs, err)
				continue
			}
		}
		if i < len(paths)-1 {
			return nil
		}
	}
	return errors.Join(errs...)
}
