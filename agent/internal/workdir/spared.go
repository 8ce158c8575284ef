package workdir

import (
	"cmp"
	"context"
	"slices"
	"time"

	"rcd/internal/room"
)

// Cleanup cannot delete volumes, so one user's large volume could force it to evict the last copies
// of everybody else's results. To prevent that, a user's results are spared while they are younger
// than oldAfter, take less than 1/sparedShare of the disk, and are smaller than the other users'
// volumes on that disk.
const sparedShare = 10

// VolumeSpace is the space that volumes take on one disk.
type VolumeSpace struct {
	ByUser map[string]room.Space
	// Unmeasured lists users with a volume whose current size is unknown.
	Unmeasured []string
	// Incomplete means that there may be more volumes.
	Incomplete bool
}

// ofOthers returns the space of all volumes except one user's. known is false if the true sum may be
// larger.
func (v *VolumeSpace) ofOthers(user string) (sum room.Space, known bool) {
	for owner, size := range v.ByUser {
		if owner != user {
			sum = sum.Plus(size)
		}
	}
	isOther := func(owner string) bool { return owner != user }
	return sum, !v.Incomplete && !slices.ContainsFunc(v.Unmeasured, isOther)
}

// recentResults describes a last copy that is younger than oldAfter.
type recentResults struct {
	user string
	// size is the total of this copy and the user's newer ones. Eviction takes the oldest first, so
	// that is what the user still has when this copy's turn comes.
	size room.Space
}

// isSpared reports whether the last copy e must stay because of other users' volumes. Volumes of
// unknown size count as large.
func (r *relief) isSpared(ctx context.Context, e entry) bool {
	if r.Volumes == nil {
		return false
	}
	if r.recent == nil {
		r.recent = r.findRecent(ctx)
	}
	own, isRecent := r.recent[e.path]
	if !isRecent || own.size.Bytes >= r.disk.Size.Bytes/sparedShare {
		return false
	}
	lacksInodes := r.disk.Free.Files < r.disk.Comfortable().Files
	if lacksInodes && own.size.Files >= r.disk.Size.Files/sparedShare {
		return false
	}
	if r.volumes == nil {
		r.volumes = new(r.Volumes(ctx, r.disk, r.submitters()))
	}
	others, known := r.volumes.ofOthers(own.user)
	return !known || others.Bytes > own.size.Bytes || (lacksInodes && others.Files > own.size.Files)
}

// findRecent returns the recent last copies, keyed by their paths.
func (r *relief) findRecent(ctx context.Context) map[string]recentResults {
	recent, sums := map[string]recentResults{}, map[string]room.Space{}
	for _, e := range slices.Backward(r.finished) {
		if time.Since(e.ended) > oldAfter {
			break
		}
		results := r.measure(ctx, e).total.Minus(r.reclaimable(ctx, e))
		if results == (room.Space{}) {
			continue
		}
		user := cmp.Or(readOrigin(e.path).Submitter, ownerOf(e.path)) // older agents recorded no submitter
		sums[user] = sums[user].Plus(results)
		recent[e.path] = recentResults{user, sums[user]}
	}
	return recent
}

// submitters returns the users who have a job directory on the disk.
func (r *relief) submitters() (users []string) {
	for _, root := range r.roots {
		for _, e := range r.list(root) {
			if user := readOrigin(e.path).Submitter; user != "" && !slices.Contains(users, user) {
				users = append(users, user)
			}
		}
	}
	return users
}
