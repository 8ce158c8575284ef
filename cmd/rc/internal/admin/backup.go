package admin

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/fsm"
)

// BackupInfo describes a backup.
type BackupInfo struct {
	File       string        `json:"file"`
	SavedAt    time.Time     `json:"saved_at"`
	Node       string        `json:"node"`
	Version    string        `json:"version"`
	ClusterID  string        `json:"cluster_id"`
	Generation uint64        `json:"generation"`
	Index      uint64        `json:"index"`
	Digest     string        `json:"digest"`
	Hosts      int           `json:"hosts"`
	Devices    int           `json:"devices"`
	Queued     int           `json:"jobs_queued"`
	Active     int           `json:"jobs_active"`
	Finished   int           `json:"jobs_finished"`
	Tokens     []BackupToken `json:"tokens"`
}

// BackupToken is a token in a backup.
type BackupToken struct {
	ID        string    `json:"id"`
	Name      string    `json:"name"`
	Role      string    `json:"role"`
	CreatedAt time.Time `json:"created_at"`
}

// ReadBackup reads and verifies a backup.
func ReadBackup(file string, r io.Reader) (*BackupInfo, *fsm.View, error) {
	header, view, err := fsm.ReadBackup(r)
	if errors.Is(err, fsm.ErrFeatureLevel) {
		return nil, nil, fmt.Errorf("read %s: %w; use a newer version of rc", file, err)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("%s is not a complete backup (%w); use another one", file, err)
	}
	counts := view.Counts()
	info := &BackupInfo{
		File: file, SavedAt: time.UnixMilli(header.SavedMS).UTC(), Node: header.Node, Version: header.Build, ClusterID: header.Cluster,
		Generation: view.Generation(), Index: view.Index(), Digest: view.Digest().String(),
		Hosts: counts.Agents, Devices: len(view.Devices()), Queued: counts.Queued, Active: counts.Active, Finished: counts.Finished, Tokens: []BackupToken{},
	}
	for _, t := range view.Tokens() {
		if t.Uses == 0 && !t.Expired(view.UptimeMS()) {
			info.Tokens = append(info.Tokens, BackupToken{t.ID(), t.Name, t.Role.String(), time.UnixMilli(t.CreatedAtMS).UTC()})
		}
	}
	return info, view, nil
}

// Print prints the details.
func (b *BackupInfo) Print(w io.Writer) error {
	return table.PrintDetails(w, [][2]string{
		{"file", b.File},
		{"saved", b.SavedAt.Format(time.RFC3339) + " by " + human.Clean(b.Node) + " " + human.Clean(b.Version)},
		{"cluster", fmt.Sprintf("%s, generation %d", human.Clean(b.ClusterID), b.Generation)},
		{"table", fmt.Sprintf("at %d, digest %s", b.Index, b.Digest)},
		{"hosts", strconv.Itoa(b.Hosts)},
		{"devices", strconv.Itoa(b.Devices)},
		{"jobs", fmt.Sprintf("%d queued, %d active, %d finished", b.Queued, b.Active, b.Finished)},
		{"tokens", strconv.Itoa(len(b.Tokens))},
	})
}
