package fsm

import (
	"strings"

	"rcd/model"
	"rcd/scheduler"
)

// A tag can be pushed again, and hosts can have different images under one name. So the first start
// of a job or array determines the digest for all its attempts, ranks and members.

const levelOneImage = 12 // Job.ImageDigest and Array.ImageDigest

// setUsedImage records the image in which the host has started a job.
func (t *txn) setUsedImage(row *model.Job, reported *model.UsedImage) {
	if !reported.Valid() || row.Image == "" {
		return
	}
	row.UsedImage = reported
	if t.meta.Feature < levelOneImage || t.ImageDigest(row) != "" {
		return
	}
	if row.Template == nil {
		row.ImageDigest = reported.Digest
		return
	}
	array := *t.arrays.get(row.Array)
	array.ImageDigest = reported.Digest
	t.arrays.put(array)
}

// killInOtherImage kills a job that has started in another image than it must. Its host has an older
// agent, or was unreachable while it started the first member of an array.
func (t *txn) killInOtherImage(j *model.Job) {
	if want := t.ImageDigest(j); want != "" && j.UsedImage != nil && j.UsedImage.Digest != want {
		t.flagKill(j, "it started in another version of its image than the rest of its job or array ("+want+")", model.KillByHost)
	}
}

// ImageDigest returns the digest of the image that j must run, or "" if its host determines that.
func (v *View) ImageDigest(j *model.Job) string {
	if j.Image == "" {
		return ""
	}
	if j.Template != nil {
		return v.arrays.get(j.Array).ImageDigest
	}
	if first := v.jobs.get(j.FirstRank()); first != nil {
		return first.ImageDigest
	}
	return ""
}

// AwaitsImage reports whether an assigned array member must not start yet, because a member that was
// placed earlier is about to determine the array's digest. Ranks wait for rank 0 in any case.
func (v *View) AwaitsImage(j *model.Job) bool {
	isMember := j.Template != nil && j.State == model.JobAssigned
	hasTag := j.Image != "" && !strings.Contains(j.Image, "@")
	if !isMember || !hasTag || v.meta.Feature < levelOneImage || v.ImageDigest(j) != "" {
		return false
	}
	for _, other := range v.AssignedMembers(j.Array) {
		if other.Lease < j.Lease && !v.unreachable(other.Host) {
			return true
		}
	}
	return false
}

// AssignedMembers returns the jobs of an array, or the ranks of a job, that have devices but have not
// started.
func (v *View) AssignedMembers(array uint64) (members []*model.Job) {
	const assigned = int64(model.JobAssigned)
	v.byState.tree.Ascend(scheduler.Order{At: assigned, Number: array}, func(k scheduler.Order) bool {
		j := v.jobs.get(k.Number)
		isMember := k.At == assigned && j.Array == array
		if isMember {
			members = append(members, j)
		}
		return isMember
	})
	return members
}
