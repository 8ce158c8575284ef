package agent

import (
	"math"
	"path/filepath"
	"time"

	"rcd/agent/probe"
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
			total, available := probe.HostMemory()
			a.expireKeptModels(time.Now(), room.Stat, available < total/8, failed) // before jobs are killed for memory
			return nil
		})
	}
}

// expireKeptModels makes one pass. A model may be the only copy, so it stays while evicting
// replaceable files frees enough space. On a tmpfs, it also goes when memory is low.
func (a *agent) expireKeptModels(now time.Time, stat func(string) (room.Disk, error), lowMemory bool, failed map[string]time.Time) {
	for _, k := range a.tempDirs.AllKept() {
		disk, err := stat(filepath.Dir(k.Path))
		isShort := err == nil && disk.IsLow() && !a.files.Copes(disk.Device)
		isDue := isShort || (lowMemory && checkMemory(filepath.Dir(k.Path)) == nil) || now.Sub(k.Since) >= hostenv.KeepModels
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
