package agent

import (
	"math"
	"path/filepath"
	"time"

	"rcd/agent/proc"
	"rcd/internal/clock"
	"rcd/internal/disk/room"
	"rcd/internal/jobenv/hostenv"
)

// watchKeptModels deletes the models that jobs have left in TMPDIR when they expire or space is low,
// until the agent stops.
func (a *agent) watchKeptModels() {
	failed := map[string]time.Time{} // by path
	for clock.Sleep(a.ctx, guardEvery) == nil {
		// It does not delay the agent's stop if a file system hangs.
		_ = proc.Respond("kept models", math.MaxInt64, a.ctx.Done(), func() error {
			a.expireKeptModels(time.Now(), room.Stat, failed)
			return nil
		})
	}
}

// expireKeptModels makes one pass. A model may be the only copy, so it stays while evicting
// replaceable files is enough. It goes as soon as the disk would pause users.
func (a *agent) expireKeptModels(now time.Time, stat func(string) (room.Disk, error), failed map[string]time.Time) {
	for _, k := range a.tempDirs.AllKept() {
		disk, err := stat(filepath.Dir(k.Path))
		isShort := err == nil && disk.IsLow() && !a.files.Copes(disk.Device)
		isDue := isShort || now.Sub(k.Since) >= hostenv.KeepModels
		if !isDue || now.Sub(failed[k.Path]) < removalRetry {
			continue
		}
		if _, err = a.checkTempMount(a.ctx, filepath.Dir(k.Path), nil); err == nil {
			err = a.tempDirs.RemoveKept(a.ctx, k)
		}
		if err != nil {
			failed[k.Path] = now
			a.log.Warn("failed to delete the models that a job left in TMPDIR; trying again later", "job", k.Job, "dir", k.Path, "err", err)
		}
	}
}
