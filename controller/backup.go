package controller

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"rcd/api"
	"rcd/fsm"
	"rcd/internal/clock"
	"rcd/internal/durable"
	"rcd/internal/pki"
	"rcd/wire"
)

// BackupHeader implements api.Backend.
func (c *Controller) BackupHeader() fsm.BackupHeader {
	cluster := c.Cluster()
	return fsm.BackupHeader{
		Cluster: c.identityForAgents().ClusterID, Secret: cluster.Secret, Links: cluster.Links,
		Node: c.config.NodeID, Build: c.config.Version, SavedMS: time.Now().UnixMilli(),
	}
}

// AdoptSecret implements api.Backend.
func (c *Controller) AdoptSecret(ctx context.Context, secret string, links [][]byte, record func(pin string) error) error {
	authority, err := pki.NewAuthority(secret)
	if err != nil {
		return err
	}
	if authority.Pin() == c.keyring.Authority().Pin() {
		return nil
	}
	c.rotating.Lock()
	c.nextSecret, c.nextLinks = secret, links
	c.rotating.Unlock()
	_, err = c.RotateCA(ctx, record)
	return err
}

// Backups configures scheduled backups. The zero value disables them.
type Backups struct {
	Dir   string
	Every time.Duration // at least a minute
	Keep  int           // number of backups of this controller in Dir, at least 1
}

var errBackups = errors.New("--backup-every must be at least 1m, and --backup-keep at least 1")

func (b Backups) check() error {
	if b.Dir != "" && (b.Every < time.Minute || b.Keep < 1) {
		return errBackups
	}
	return nil
}

const (
	backupSuffix = ".backup"
	backupTime   = "20060102T150405Z" // in the names of files; sorts by time
	// backupRetry is the pause after a failed backup.
	backupRetry = time.Minute
	// backupRead limits the wait for the leader, which confirms that the lease table is current.
	backupRead      = 10 * time.Second
	backupReadPause = 100 * time.Millisecond
)

// prefix is the start of the names of the backups of a controller.
func (b Backups) prefix(node string) string {
	return filepath.Join(b.Dir, "rc-"+strings.ReplaceAll(node, string(filepath.Separator), "_")+"-")
}

// list returns the backups of a controller, oldest first.
func (b Backups) list(node string) (paths []string, err error) {
	entries, err := os.ReadDir(b.Dir)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		path := filepath.Join(b.Dir, e.Name())
		if _, ok := b.savedAt(node, path); ok {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths, nil
}

// savedAt returns the time in the name of a backup of a controller.
func (b Backups) savedAt(node, path string) (time.Time, bool) {
	text, ok := strings.CutPrefix(path, b.prefix(node))
	at, err := time.Parse(backupTime, strings.TrimSuffix(text, backupSuffix))
	return at, ok && err == nil && strings.HasSuffix(text, backupSuffix)
}

// runBackups writes backups until ctx ends. An alarm reports that it fails.
func (c *Controller) runBackups(ctx context.Context) {
	b := c.config.Backups
	if b.Dir == "" {
		return
	}
	for {
		last, err := c.backupIfDue(ctx)
		pause := b.Every - time.Since(last)
		switch {
		case ctx.Err() != nil:
			return
		case err == nil:
			c.alarms.clear(wire.AlarmBackup)
		default:
			pause = backupRetry
			c.log.Warn("backup failed", "err", err)
			newest := "there is none yet"
			if !last.IsZero() {
				newest = "the last one is from " + last.Format(time.RFC3339)
			}
			c.alarms.raise(wire.AlarmBackup, c.now(c.machine.View()), fmt.Sprintf("%s has no new backup in %s (%s): %v. Check that directory and its disk.", c.config.NodeID, b.Dir, newest, err))
		}
		if clock.Sleep(ctx, max(pause, time.Second)) != nil {
			return
		}
	}
}

// backupIfDue writes a backup if the last one is older than the interval, and deletes the oldest ones.
// It returns the time of the last backup; the zero time if there is none.
func (c *Controller) backupIfDue(ctx context.Context) (last time.Time, err error) {
	b := c.config.Backups
	if err := os.MkdirAll(b.Dir, 0o700); err != nil {
		return last, err
	}
	paths, err := b.list(c.config.NodeID)
	if err != nil {
		return last, err
	}
	if len(paths) > 0 {
		last, _ = b.savedAt(c.config.NodeID, paths[len(paths)-1])
	}
	// After the clock was set back, the last backup is in the future.
	if age := time.Since(last); age >= 0 && age < b.Every {
		return last, nil
	}
	within, cancel := context.WithTimeout(ctx, backupRead)
	defer cancel()
	view, _, err := c.Read(within, api.ReadOptions{})
	for err != nil {
		if clock.Sleep(within, backupReadPause) != nil {
			return last, fmt.Errorf("no leader confirms the lease table: %w", err)
		}
		view, _, err = c.Read(within, api.ReadOptions{})
	}
	now := time.Now().UTC()
	path := b.prefix(c.config.NodeID) + now.Format(backupTime) + backupSuffix
	if err := durable.Write(path, 0o600, func(w io.Writer) error { return view.WriteBackup(w, c.BackupHeader()) }); err != nil {
		return last, err
	}
	c.log.Info("backup written", "file", path, "index", view.Index())
	paths = append(paths, path)
	for _, old := range paths[:max(0, len(paths)-b.Keep)] {
		err = errors.Join(err, os.Remove(old))
	}
	return now, err
}
