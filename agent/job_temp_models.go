package agent

import (
	"context"
	"math"
	"path/filepath"
	"time"

	"rcd/agent/proc"
	"rcd/agent/tempdir"
	"rcd/agent/workdir"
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

// expireKeptModels makes one pass, and offers the remaining directories to a.files. A model may be
// the only copy, so it stays while evicting replaceable files is enough. It goes as soon as the disk
// would pause users.
func (a *agent) expireKeptModels(now time.Time, stat func(string) (room.Disk, error), failed map[string]time.Time) {
	spare := map[uint64][]workdir.SpareDir{}
	for _, k := range a.tempDirs.AllKept() {
		disk, err := stat(filepath.Dir(k.Path))
		isShort := err == nil && disk.IsLow() && !a.files.Copes(disk.Device)
		switch {
		case !isShort && now.Sub(k.Since) < hostenv.KeepModels:
			remove := func(ctx context.Context) error { return a.removeKeptModels(ctx, k) }
			spare[disk.Device] = append(spare[disk.Device], workdir.SpareDir{Path: k.Path, Remove: remove})
		case now.Sub(failed[k.Path]) > removalRetry && a.removeKeptModels(a.ctx, k) != nil:
			failed[k.Path] = now
		}
	}
	a.files.SetSpare(spare)
}

func (a *agent) removeKeptModels(ctx context.Context, k tempdir.Kept) error {
	_, err := a.checkTempMount(ctx, filepath.Dir(k.Path), nil)
	if err == nil {
		err = a.tempDirs.RemoveKept(ctx, k)
	}
	if err != nil {
		a.log.Warn("failed to delete the models that a job left in TMPDIR; trying again later", "job", k.Job, "dir", k.Path, "err", err)
		return err
	}
	a.log.Info("deleted the models that a job left in TMPDIR", "job", k.Job, "dir", k.Path)
	return nil
}
