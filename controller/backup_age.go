package controller

import (
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"rcd/internal/disk/durable"
	"rcd/internal/metrics"
)

var (
	metricBackupAge = metrics.Gauge("rc_backup_age_seconds",
		"Time since this controller wrote a backup or sent one to a client; absent if it never has. The minimum is that of the cluster.")
	metricBackupEvery = metrics.Gauge("rc_backup_interval_seconds", "Interval of the scheduled backups of this controller; absent without them.")
)

// lastBackupFile stores the time of the last backup. It is needed because a backup that a client
// downloads leaves no other trace on the controller.
const lastBackupFile = "last-backup"

// lastBackup is the time of the last backup of this controller.
type lastBackup struct {
	storing sync.Mutex   // serializes updates; metrics scrapes read unixMS without it
	unixMS  atomic.Int64 // 0 if there has been no backup
}

// loadLastBackup reads the time of the last backup from disk, so that it survives a restart.
func (c *Controller) loadLastBackup() {
	data, _ := os.ReadFile(filepath.Join(c.config.DataDir, lastBackupFile)) // missing before the first backup
	if at, err := time.Parse(time.RFC3339, strings.TrimSpace(string(data))); err == nil {
		c.backups.last.unixMS.Store(at.UnixMilli())
	}
}

// RecordBackup implements api.Backend. It records that a client has just downloaded a
// complete backup.
func (c *Controller) RecordBackup() { c.recordBackup(time.Now()) }

// recordBackup stores the time of a backup, unless a later one is known.
func (c *Controller) recordBackup(at time.Time) {
	last := &c.backups.last
	last.storing.Lock()
	defer last.storing.Unlock()
	// A recorded time in the future means that the clock was set back, so it is overwritten.
	if known := last.unixMS.Load(); at.UnixMilli() <= known && known <= time.Now().UnixMilli() {
		return
	}
	last.unixMS.Store(at.UnixMilli())
	if err := durable.WriteFile(filepath.Join(c.config.DataDir, lastBackupFile), []byte(at.UTC().Format(time.RFC3339Nano)+"\n"), 0o600); err != nil {
		c.log.Warn("cannot store the time of the last backup", "err", err)
	}
}

func (c *Controller) backupMetrics(emit metrics.Emit) {
	if ms := c.backups.last.unixMS.Load(); ms != 0 {
		emit(metricBackupAge, max(time.Since(time.UnixMilli(ms)), 0).Seconds())
	}
	if b := c.config.Backups; b.Dir != "" {
		emit(metricBackupEvery, b.Every.Seconds())
	}
}
