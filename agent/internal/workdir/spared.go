package workdir

import (
	"cmp"
	"context"
	"slices"
	"time"

	"rcd/internal/room"
)

// Cleanup cannot delete volumes, so one user's large volume could force it to evict the last copies
// of everybody else's results. To prevent that, cleanup spares (does not evict) a user's results if
// all of these conditions hold:
//
//   - The results are younger than oldAfter.
//   - They take up less than 1/sparedShare of the disk.
//   - They are smaller than the total of the other users' volumes on that disk.
const sparedShare = 10

// VolumeSpace is the space that volumes take on one disk.
type VolumeSpace struct {
	ByUser map[string]room.Space
	// Unmeasured lists users with a volume whose current size is unknown.
	Unmeasured []string
	// Incomplete means that the disk may contain volumes that neither field above includes.
	Incomplete bool
}

// ofOthers returns the total size of the volumes that do not belong to user. known is false if some
// of them may be unmeasured or missing, so that sum is only a lower bound.
func (v *VolumeSpace) ofOthers(user string) (sum room.Space, known bool) {
	for owner, size := range v.ByUser {
		if owner != user {
			sum = sum.Plus(size)
		}
	}
	isOther := func(owner string) bool { return owner != user }
	return sum, !v.Incomplete && !slices.ContainsFunc(v.Unmeasured, isOther)
}

// recentResults describes a job directory that is younger than oldAfter and contains the last copy
// of its results.
type recentResults struct {
	user string
	// size is the total size of these results and the same user's newer last copies. Older ones do
	// not count, because cleanup evicts the oldest results first.
	size room.Space
}

// isSpared reports whether cleanup must keep the last copy in e because other users' volumes take
// up more space; see sparedShare. A volume of unknown size is assumed to be larger than the
// results.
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
