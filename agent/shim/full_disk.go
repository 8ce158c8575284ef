package shim

import (
	"time"

	"rcd/agent/proc"
	"rcd/agent/spool"
	"rcd/internal/disk/nospace"
	"rcd/internal/disk/room"
	"rcd/model"
)

const (
	// fullWithin is how long before a failure a full disk still counts as its cause. Programs often
	// delete an incomplete file before they exit.
	fullWithin = time.Minute
	// fullDiskTimeout is how long a file system that does not respond may delay the result.
	fullDiskTimeout = 2 * time.Second

	reasonVolumeFull = "the disk of one of its volumes was full"
	reasonQuota      = "its output reports an exceeded disk quota"
)

// explainFullDisk adds a full disk or an exceeded quota to the result of a job whose program failed.
// The failure is still attributed to the job and not the host, because a retry would fill the next
// host too. Call it after p.finish.
func (s *supervisor) explainFullDisk(r *Result, p *pump) {
	failed := r.End == model.EndSignaled || (r.End == model.EndExited && r.ExitCode != nil && *r.ExitCode != 0)
	if !failed || r.Origin != model.OriginJob || r.Reason != "" || s.order.Spec.Kind != model.KindJob {
		return
	}
	if r.Reason = s.findFullDisk(p); r.Reason == "" {
		// statfs does not show a user's quota, so only the program's error message reveals it.
		if nospace.In(string(p.tail)) == nospace.Quota {
			r.Reason, r.DiskFull = reasonQuota, true
		}
		return
	}
	r.DiskFull = true
	if !s.order.Spec.Stdio.Attached() { // an attached client prints the reason
		p.appendLine("rc: " + r.Reason)
	}
}

// findFullDisk returns a message that says which of the job's disks was full, or "" if none was.
func (s *supervisor) findFullDisk(p *pump) string {
	spec := s.order.Spec
	if !p.fullAt.IsZero() && time.Since(p.fullAt) < fullWithin {
		return spool.CauseFull
	}
	for _, dir := range []string{s.dir, spec.Directory} {
		if dir != "" && hasNoRoom(nil, dir) {
			return spool.CauseFull
		}
	}
	for _, v := range spec.Volumes {
		if v.Mode != model.VolumeReadOnly && hasNoRoom(spec.User, v.Dir) {
			return reasonVolumeFull
		}
	}
	return ""
}

// hasNoRoom reports whether the disk of dir is full. A failed write can leave a few blocks free.
func hasNoRoom(user *proc.User, dir string) bool {
	const mostLeft = 4 << 20 // bytes
	return isFull(proc.Respond(dir, fullDiskTimeout, nil, func() error {
		return user.Do(func() error {
			disk, err := room.Stat(dir)
			if err != nil || (disk.Free.Bytes > mostLeft && disk.Free.Files > 0) {
				return err
			}
			return disk.Check(room.Space{})
		})
	}))
}
