package workdir

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"strconv"
	"syscall"
	"time"

	"rcd/internal/room"
)

// A last copy is a directory containing results that are not known to exist anywhere else.

// oldAfter is the age at which a last copy may be evicted for a job that has no other host.
const oldAfter = 7 * 24 * time.Hour

// Claim determines which last copies a host may evict to fit a job's files.
type Claim uint8

const (
	// ClaimNone evicts no last copies, because the job may fit on another host.
	ClaimNone Claim = iota
	// ClaimOld evicts last copies older than oldAfter, for a job that has no other host.
	ClaimOld
	// ClaimLegacy is for a job without model.Job.KeepsAll. It also evicts such jobs' recent
	// results.
	ClaimLegacy
	// claimAll evicts any unprotected last copy, to restore the disk's reserve.
	claimAll
)

func (c Claim) covers(e entry) bool {
	switch {
	case c == ClaimNone, isProtected(e):
		return false
	case c == claimAll, time.Since(e.ended) > oldAfter:
		return true
	}
	return c == ClaimLegacy && !readOrigin(e.path).KeepsAll
}

// mayTake reports whether claim c currently permits evicting the last copy e.
func (r *relief) mayTake(ctx context.Context, e entry, c Claim) bool {
	return !r.uninformed && r.informed() && !r.isStalled() && c.covers(e) && !r.isSpared(ctx, e)
}

// freeLastCopies evicts last copies, but only if doing so can raise free space to goal.
func (r *relief) freeLastCopies(ctx context.Context, goal room.Space, c Claim) {
	r.freeDrafts() // one may have appeared since the pass began
	if len(r.victims(ctx, goal, c)) == 0 {
		return
	}
	r.sync(r.finished[0]) // earlier deletions may free enough once they are committed
	for ctx.Err() == nil && r.short(goal) {
		// Evict replaceable data again before any last copy. The caller may have stopped with some
		// of that data left, and the disk may have filled up since.
		if exhausted := r.freeReplaceable(ctx, goal); !exhausted {
			continue
		}
		if r.mustWait(ctx, goal, c) {
			break
		}
		denied := r.evictVictims(ctx, goal, c)
		r.finished = slices.DeleteFunc(r.finished, func(e entry) bool { return !isDir(e.path) })
		if !denied {
			break
		}
	}
}

// evictVictims selects job directories that contain the last copy of their results, and evicts
// them. The selection assumes that the controllers still store any results that were uploaded to
// them. If the controllers deny that for a selected directory, evictVictims stops and returns true,
// so that the caller can select again.
func (r *relief) evictVictims(ctx context.Context, goal room.Space, c Claim) (denied bool) {
	why := causeRoom
	if c == claimAll {
		why = causeFull
	}
	for _, v := range r.victims(ctx, goal, c) {
		due := func() bool { return ctx.Err() == nil && r.short(goal) && r.mayTake(ctx, v.entry, c) }
		if u := r.measure(ctx, v.entry); due() && u.unconfirmed.IsZero() {
			err := r.confirm(ctx, v.entry) // notify the controllers, which may store some of the results
			if errors.Is(err, ErrNotStored) && u.stored && u.results.Files > 0 {
				r.noteUnconfirmed(v.entry, u, err)
				return true
			}
		}
		r.volumes = nil // make isSpared measure again, in case a volume has grown
		if due() {
			r.removeAndMeasure(v, why, r.lack(goal))
		}
	}
	return false
}

// victims selects the last copies to evict so that free space reaches goal.
func (r *relief) victims(ctx context.Context, goal room.Space, c Claim) []victim {
	if !r.short(goal) {
		return nil
	}
	var all, likelyStored []victim
	for _, e := range r.finished {
		if !r.mayTake(ctx, e, c) {
			continue
		}
		u := r.measure(ctx, e)
		v := victim{e, ownerOf(e.path), u.total}
		all = append(all, v)
		if u.stored && !u.releaseDenied { // uploaded, but the cluster has not confirmed it
			likelyStored = append(likelyStored, v)
		}
	}
	if chosen := chooseVictims(likelyStored, r.lack(goal)); chosen != nil {
		return chosen
	}
	return chooseVictims(all, r.lack(goal))
}

// floor returns how much space a new job must leave free so that it does not cause Relieve to evict
// a last copy. It is zero if claim c already covers every evictable last copy, or if evicting them
// all would not restore the reserve.
func (r *relief) floor(ctx context.Context, c Claim) room.Space {
	dirs := slices.DeleteFunc(slices.Concat(r.finished, r.settling), isProtected)
	atRisk := slices.ContainsFunc(dirs, func(e entry) bool {
		return !c.covers(e) && r.reclaimable(ctx, e) != r.measure(ctx, e).total
	})
	if !atRisk {
		return room.Space{}
	}
	lack := r.lack(r.disk.HostReserve())
	for _, e := range dirs {
		lack = lack.Minus(r.measure(ctx, e).total)
	}
	if !(room.Space{}).Covers(lack) {
		return room.Space{}
	}
	return r.disk.HostReserve()
}

// ownerOf returns the owner key of the job in dir, falling back to the directory's user ID.
func ownerOf(dir string) string {
	if o := readOrigin(dir); o.Owner != "" {
		return o.Owner
	}
	if info, err := os.Lstat(dir); err == nil {
		return strconv.Itoa(int(info.Sys().(*syscall.Stat_t).Uid))
	}
	return ""
}

// victim is a directory whose results can be deleted.
type victim struct {
	entry
	owner string
	size  room.Space
}

// chooseVictims selects directories whose removal frees lack, or nil if that is impossible. It
// repeatedly picks the oldest directory of the owner who uses the most space. all is oldest first.
func chooseVictims(all []victim, lack room.Space) (chosen []victim) {
	queues, has := map[string][]victim{}, map[string]room.Space{}
	var owners []string
	for _, v := range all {
		if queues[v.owner] == nil {
			owners = append(owners, v.owner)
		}
		queues[v.owner], has[v.owner] = append(queues[v.owner], v), has[v.owner].Plus(v.size)
	}
	var sum room.Space
	for !sum.Covers(lack) {
		owners = slices.DeleteFunc(owners, func(owner string) bool { return len(queues[owner]) == 0 })
		if len(owners) == 0 {
			return nil
		}
		owner := slices.MaxFunc(owners, func(a, b string) int {
			if sum.Bytes < lack.Bytes {
				return cmp.Compare(has[a].Bytes, has[b].Bytes)
			}
			return cmp.Compare(has[a].Files, has[b].Files)
		})
		v := queues[owner][0]
		queues[owner], has[owner] = queues[owner][1:], has[owner].Minus(v.size)
		chosen, sum = append(chosen, v), sum.Plus(v.size)
	}
	// Drop choices that a later, larger directory has made unnecessary.
	for i, v := range slices.Backward(chosen) {
		if rest := sum.Minus(v.size); rest.Covers(lack) {
			chosen, sum = slices.Delete(chosen, i, i+1), rest
		}
	}
	return chosen
}
