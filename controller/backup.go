package controller

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/semaphore"

	"rcd/controller/api"
	"rcd/fsm"
	"rcd/internal/clock"
	"rcd/internal/disk/durable"
	"rcd/internal/net/pki"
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

// backupState is what a controller knows about its backups.
type backupState struct {
	writing *semaphore.Weighted // 1, held by backupNow
	check   chan struct{}       // receives a value if a backup may be due before its time
	last    lastBackup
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
			newest := "there is no backup yet"
			if !last.IsZero() {
				newest = "the last backup is from " + last.Format(time.RFC3339)
			}
			c.alarms.raise(wire.AlarmBackup, c.now(c.machine.View()), "controller "+c.config.NodeID+" cannot write backups",
				fmt.Sprintf(": %v. Check %s and its disk; %s", err, b.Dir, newest))
		}
		select {
		case <-time.After(max(pause, time.Second)):
		case <-c.backups.check:
		case <-ctx.Done():
			return
		}
	}
}

// checkBackups makes runBackups check at once whether a backup is due.
func (c *Controller) checkBackups() {
	select {
	case c.backups.check <- struct{}{}:
	default:
	}
}

// backupIfDue writes a backup if the last one is older than the interval or outdated. It
// returns the time of the last backup; the zero time if there is none.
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
		newest := paths[len(paths)-1]
		last, _ = b.savedAt(c.config.NodeID, newest)
		// After the clock was set back, the last backup is in the future.
		if age := time.Since(last); age >= 0 {
			c.recordBackup(last)
			if age < b.Every && !c.isOutdated(newest) {
				return last, nil
			}
		}
	}
	path, err := c.backupNow(ctx)
	if at, written := b.savedAt(c.config.NodeID, path); written {
		last = at
	}
	return last, err
}

// isOutdated reports whether a backup of this cluster is from before a replacement of the CA. Agents
// that know the new CA would reject a cluster that is restored from it.
//
// The backup of another cluster counts only after a restore, when it is usually the empty one that this
// cluster wrote at its start. Until then, it may be the one to restore, and a new backup could delete it.
func (c *Controller) isOutdated(path string) bool {
	file, err := os.Open(path)
	if err != nil {
		return false
	}
	defer file.Close()
	stored, err := fsm.ReadBackupHeader(bufio.NewReader(file))
	if err != nil {
		return false
	}
	now := c.BackupHeader()
	if stored.Cluster != now.Cluster {
		return c.machine.View().Cluster() != ""
	}
	return stored.Secret != now.Secret
}

// backupNow writes a backup and deletes the oldest ones. It returns its path, also if only the deletion
// has failed.
func (c *Controller) backupNow(ctx context.Context) (string, error) {
	if err := c.backups.writing.Acquire(ctx, 1); err != nil {
		return "", fmt.Errorf("wait for the previous backup: %w", err)
	}
	defer c.backups.writing.Release(1)
	b := c.config.Backups
	if err := os.MkdirAll(b.Dir, 0o700); err != nil {
		return "", err
	}
	older, err := b.list(c.config.NodeID)
	if err != nil {
		return "", err
	}
	within, cancel := context.WithTimeout(ctx, backupRead)
	defer cancel()
	view, _, err := c.Read(within, api.ReadOptions{})
	for err != nil {
		if clock.Sleep(within, backupReadPause) != nil {
			return "", fmt.Errorf("no leader confirms the lease table: %w", err)
		}
		view, _, err = c.Read(within, api.ReadOptions{})
	}
	header := c.BackupHeader()
	header.Cluster = cmp.Or(view.Cluster(), c.identity.Self().ClusterID) // a restore may have followed the read
	now := time.Now().UTC()
	path := b.prefix(c.config.NodeID) + now.Format(backupTime) + backupSuffix
	if err := durable.Write(path, 0o600, func(w io.Writer) error { return view.WriteBackup(w, header) }); err != nil {
		return "", err
	}
	c.log.Info("backup written", "file", path, "index", view.Index())
	c.recordBackup(now)
	older = slices.DeleteFunc(older, func(p string) bool { return p == path }) // one of the same second was replaced
	// Backups from the future would otherwise never expire, and displace the recent ones.
	if i, _ := slices.BinarySearch(older, path); i < len(older) {
		older = slices.Concat(older[i:], older[:i])
	}
	for _, old := range older[:max(0, len(older)+1-b.Keep)] {
		err = errors.Join(err, os.Remove(old))
	}
	return path, err
}
