package main

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os"
	"time"

	"rcd/client"
	"rcd/cmd/rc/internal/admin"
	"rcd/cmd/rc/internal/cli/failure"
	"rcd/cmd/rc/internal/cli/human"
	"rcd/cmd/rc/internal/cli/table"
	"rcd/fsm"
	"rcd/internal/disk/durable"
	"rcd/internal/text/textfmt"
	"rcd/wire"
)

type snapshotCmd struct {
	Save    snapshotSaveCmd    `cmd:"" help:"Back up the cluster state to a file (admin)."`
	Inspect snapshotInspectCmd `cmd:"" help:"Check a backup, and show what it contains."`
	Restore snapshotRestoreCmd `cmd:"" help:"Restore a backup (admin)."`
	Now     snapshotNowCmd     `cmd:"" help:"Trigger a controller's Raft snapshot and backup (admin)."`
}

type snapshotSaveCmd struct {
	File string `arg:"" help:"Backup file to write. Overwrites an existing file."`
	format
	staleFlag
}

func (v *snapshotSaveCmd) Run(a *app, c *client.Client) error {
	// The file replaces an older one, which must not happen to /dev/stdout.
	if info, err := os.Stat(v.File); v.File == "-" || err == nil && !info.Mode().IsRegular() {
		return &failure.Usage{Text: fmt.Sprintf("%s is not a regular file; name a new file or an older backup", v.File)}
	}
	data, err := c.Backup(a.ctx)
	if err != nil {
		return err
	}
	info, _, err := admin.ReadBackup(v.File, bytes.NewReader(data))
	if err != nil && fsm.IsNewerBackup(bytes.NewReader(data)) {
		return v.saveNewer(a, data)
	}
	if err != nil {
		return err
	}
	if err := durable.WriteFile(v.File, data, 0o600); err != nil {
		return err
	}
	return v.show(a.stdout, info, v.File, func() error { return info.Print(a.stdout) })
}

// saveNewer writes a backup whose rows this version cannot read, so it prints no summary.
func (v *snapshotSaveCmd) saveNewer(a *app, data []byte) error {
	if err := durable.WriteFile(v.File, data, 0o600); err != nil {
		return err
	}
	a.logf("saved without a summary, because the cluster is newer than this rc")
	a.logf("to inspect or restore the backup, upgrade rc")
	saved := struct {
		File string `json:"file"`
	}{v.File}
	return v.show(a.stdout, saved, v.File, func() error { return table.PrintDetails(a.stdout, [][2]string{{"file", v.File}}) })
}

// readBackup verifies a file while it copies it to w, so that it stops early in a file that is no backup.
func readBackup(path string, w io.Writer) (*admin.BackupInfo, *fsm.View, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, nil, err
	}
	defer func() { _ = file.Close() }() // it was only read
	return admin.ReadBackup(path, io.TeeReader(file, w))
}

type snapshotInspectCmd struct {
	File string `arg:"" help:"Backup file to read."`
	format
}

func (v *snapshotInspectCmd) Run(a *app) error {
	info, _, err := readBackup(v.File, io.Discard)
	if err != nil {
		return err
	}
	return v.show(a.stdout, info, v.File, func() error { return info.Print(a.stdout) })
}

type snapshotRestoreCmd struct {
	File  string `arg:"" help:"Backup file to read."`
	Yes   bool   `help:"Confirm the restore."`
	Queue bool   `help:"When restoring to a new cluster, also start queued jobs. Some may already have run since the backup."`
	format
}

func (v *snapshotRestoreCmd) Run(a *app, c *client.Client) error {
	var data bytes.Buffer // a pipe can be read only once
	info, view, err := readBackup(v.File, &data)
	if err != nil {
		return err
	}
	status, err := c.RaftStatus(a.ctx, "")
	if err != nil {
		return err
	}
	lost := status.ClusterID != info.ClusterID
	if lost {
		v.explainLost(a, info, view)
	} else {
		a.logf("settings, quotas, groups and deleted history revert to their state at %s; jobs, hosts and tokens stay as they are", info.SavedAt.Format(time.RFC3339))
	}
	if !v.Yes {
		return &failure.Usage{Text: "this restores " + v.File + "; add --yes to confirm"}
	}
	table := bufio.NewReader(&data)
	header, err := fsm.ReadBackupHeader(table)
	if err != nil {
		return err
	}
	request := wire.RestoreRequest{ClusterID: header.Cluster, Lost: lost, Queue: v.Queue}
	if lost {
		request.Secret, request.Links = header.Secret, header.Links
	}
	restored, err := c.Restore(a.ctx, table, request)
	if err != nil {
		return err
	}
	return v.show(a.stdout, restored, v.File, func() error {
		_, err := fmt.Fprintf(a.stdout, "restored %s; the lease table has generation %d\n", v.File, restored.Generation)
		return err
	})
}

// explainLost prints which tokens become valid, and which jobs are not restored.
func (v *snapshotRestoreCmd) explainLost(a *app, info *admin.BackupInfo, view *fsm.View) {
	a.logf("this cluster replaces cluster %s, with the backup of %s; these tokens become valid, even if they were revoked since:",
		info.ClusterID, info.SavedAt.Format(time.RFC3339))
	for _, t := range info.Tokens {
		a.logf("  %s  %s  %s  created %s", t.ID, t.Name, t.Role, t.CreatedAt.Format(time.DateOnly))
	}
	a.logf("to revoke one after the restore, run: rc token revoke ID")
	if v.Queue {
		return
	}
	for j := range view.AllQueued() {
		a.logf("not restored, because it may have run since: %s: %s", textfmt.Owned(j.Submitter, j.Kind.String(), j.ID()), human.WholeCommand(j.Command))
	}
}

type snapshotNowCmd struct {
	nodeFlag
	format
}

func (v *snapshotNowCmd) Run(a *app, c *client.Client) error {
	s, err := c.Snapshot(a.ctx, v.Node)
	if err != nil {
		return err
	}
	return v.show(a.stdout, s, s.Node, func() error {
		return table.PrintDetails(a.stdout, [][2]string{
			{"node", s.Node},
			{"snapshot", fmt.Sprintf("at %d; the log begins at %d", s.Index, s.First)},
			{"backup", human.FirstOf(s.Backup, "none without backup_dir; use rc raft snapshot save FILE")},
		})
	})
}
