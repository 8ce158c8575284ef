package workdir

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"rcd/internal/disk/room"
)

// A job that gets ErrKept waits in the queue. The host remembers why, so that it can tell the leader
// when another try is worthwhile.

// leastPause is ample time for a refusal to reach the leader.
const leastPause = 2 * time.Second

// checkPause returns ErrKept if a job must wait because its submitter is paused.
func (d *Dirs) checkPause(ctx context.Context, root string, j Job) error {
	if j.Pinned || !slices.Contains(d.Paused(ctx, root), j.Submitter) {
		return nil
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.refusedAt[j.Submitter] = time.Now()
	return ErrKept
}

// JustPaused returns the paused users who had a job refused in the last leastPause. Publish them
// with Paused: the leader retries a job only when it sees the pause end after the refusal.
func (d *Dirs) JustPaused() []string {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.refusedAt, func(_ string, at time.Time) bool { return time.Since(at) > leastPause })
	return slices.Collect(maps.Keys(d.refusedAt))
}

// explainFull returns ErrKept instead of a *room.FullError if the files would fit once the unfetched
// results are gone.
func (d *Dirs) explainFull(ctx context.Context, err error) error {
	full, ok := errors.AsType[*room.FullError](err)
	if !ok {
		return err
	}
	s := d.surveyDisk(ctx, full.Disk)
	need, withoutResults := full.Need.Plus(full.Disk.Reserve()), s.free
	for _, size := range s.kept {
		withoutResults = withoutResults.Plus(size)
	}
	if len(s.kept) == 0 || !withoutResults.Covers(need) {
		return err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	// If the survey overestimates the free space, AwaitsRoom would call the job back in a loop.
	if s.free.Minus(d.promised[full.Disk.Device]).Covers(need) {
		return ErrKept
	}
	if other, known := d.awaited[full.Disk.Dir]; !known || need.Bytes < other.Bytes {
		d.awaited[full.Disk.Dir] = need
	}
	return ErrKept
}

// AwaitsRoom reports whether Prepare has returned ErrKept for files that still do not fit. Once the
// smallest of them fit, it forgets them all, and the caller must let the jobs try again. It is cheap
// unless it returns true.
func (d *Dirs) AwaitsRoom(ctx context.Context) bool {
	d.mu.Lock()
	awaited := maps.Clone(d.awaited)
	d.mu.Unlock()
	for root, need := range awaited {
		disk, err := d.Stat(root)
		if err != nil {
			continue
		}
		free := d.surveyDisk(ctx, disk).free
		d.mu.Lock()
		fits := free.Minus(d.promised[disk.Device]).Covers(need)
		if fits {
			clear(d.awaited)
		}
		d.mu.Unlock()
		if fits {
			return false
		}
	}
	return len(awaited) > 0
}
