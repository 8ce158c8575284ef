// Package diskcause decides who or what fills a disk of a GPU host, and words the advice for its
// users. It only interprets a host's report: it reads no disk and deletes nothing. Start with Of.
package diskcause

import (
	"fmt"

	"rcd/internal/text/steps"
	"rcd/internal/text/suggest"
	"rcd/internal/text/textfmt"
	"rcd/model"
	"rcd/wire"
)

// No user is blamed for a full disk if rc's data is less than 1/causeShare of the used space.
const causeShare = 10

// Cause describes what is using the space on a disk.
type Cause struct {
	size int64 // of the disk, or 0 if it is unknown
	// use is the disk usage of the user with the most data. use.User is empty if that user is
	// unknown or has too little data to matter.
	use wire.StorageUse
	// job, if set, is the job that accounts for most of that user's data, and use covers only its
	// files. outside is set if those files are outside the job's directory.
	job     *model.Job
	outside bool
	// inVolumes is set if job has files open for writing in its volumes. use then covers all of the
	// user's volumes, not only those files.
	inVolumes bool
	// other is the used space, in bytes, that rc does not manage or has not measured. It is 0
	// unless it exceeds the size of rc's measured data.
	other   int64
	partial bool
	// unowned is the size of rc's data whose owner is unknown. It is set only if that data is so
	// large that no user can be blamed.
	unowned int64
}

// Of returns the cause of the lack of space on d. jobs returns the job with a number, or nil.
func Of(d wire.Disk, jobs func(uint64) *model.Job) Cause {
	if d.Space != nil && d.Space.LowInodes { // sizes do not show who uses the most inodes
		return Cause{}
	}
	c := Cause{partial: d.Partial}
	var known int64
	for _, u := range d.Usage {
		known += u.Bytes()
	}
	if len(d.Usage) > 0 && d.Usage[0].User != "" {
		c.use = d.Usage[0]
	}
	if d.Cleanup != nil && d.Cleanup.Largest != nil {
		number, _ := model.ParseJobID(d.Cleanup.Largest.JobID) // cannot fail: addCleanup formatted the ID
		j, bytes := jobs(number), d.Cleanup.Largest.Bytes
		isMostOfUse := j != nil && j.Submitter == c.use.User && 2*bytes >= c.use.Bytes()
		if isMostOfUse || (j != nil && bytes > c.use.Bytes()) {
			c.blameJob(j, d)
		}
		switch {
		case d.Cleanup.InVolumes: // known already includes the measured volumes, so add only the excess
			known += max(bytes-volumeBytesOf(d.Usage, d.Cleanup.Largest.User), 0)
		case d.Cleanup.Outside:
			known += bytes
		}
		known = max(known, bytes) // the per-user totals may be older than the job's measurement
	}
	if unowned := unownedBytes(d.Usage); unowned > 2*c.use.Bytes() { // 2*, because unowned can include c.job's own files
		c.use, c.job, c.unowned = wire.StorageUse{}, nil, unowned
	}
	if d.Space == nil {
		return c
	}
	c.size = d.Space.Bytes
	used := d.Space.Bytes - d.Space.FreeBytes
	if used-known > known {
		c.other = used - known
	}
	mostlyUnmeasured := c.partial && c.other > 0 && !c.isRunning()
	if known < used/causeShare || mostlyUnmeasured {
		c.use, c.job = wire.StorageUse{}, nil
	}
	return c
}

// blameJob records j, the job that d.Cleanup.Largest identifies, as the cause. If j wrote to
// volumes and has ended, it records only the volumes.
func (c *Cause) blameJob(j *model.Job, d wire.Disk) {
	bytes := d.Cleanup.Largest.Bytes
	if !d.Cleanup.InVolumes {
		c.use, c.job, c.outside = wire.StorageUse{User: j.Submitter, ResultBytes: bytes}, j, d.Cleanup.Outside
		return
	}
	// The open files can exceed the volumes' last measured size, so use the larger value.
	c.use = wire.StorageUse{User: j.Submitter, VolumeBytes: max(bytes, volumeBytesOf(d.Usage, j.Submitter))}
	if !j.State.Terminal() { // the job may have ended since the host's report
		c.job, c.inVolumes = j, true
	}
}

// volumeBytesOf returns the measured size of a user's volumes, or 0 if usage does not list the user.
func volumeBytesOf(usage []wire.StorageUse, user string) int64 {
	for _, u := range usage {
		if u.User == user {
			return u.VolumeBytes
		}
	}
	return 0
}

// unownedBytes returns the size of the data whose owner the host has not recorded, such as job
// directories that an older agent created. That data is in the last entry of usage, which names no
// user. If the list is longer than wire.MaxDiskUsers, that entry also covers the users who did not
// fit, so unownedBytes returns 0.
func unownedBytes(usage []wire.StorageUse) int64 {
	if len(usage) == 0 || len(usage) > wire.MaxDiskUsers || usage[len(usage)-1].User != "" {
		return 0
	}
	return usage[len(usage)-1].Bytes()
}

// User returns the user with the most data, or "" if no user is responsible.
func (c Cause) User() string { return c.use.User }

func (c Cause) isRunning() bool { return c.job != nil && !c.job.State.Terminal() }

// LargestKind returns the kind of data, such as volumes, of which the user has the most.
func (c Cause) LargestKind() (kind string, bytes int64) {
	switch u := c.use; {
	case u.VolumeBytes >= max(u.ResultBytes, u.EnvironmentBytes):
		return wire.HoldsVolumes, u.VolumeBytes
	case u.ResultBytes >= u.EnvironmentBytes:
		return wire.HoldsResults, u.ResultBytes
	}
	return wire.HoldsEnvironments, c.use.EnvironmentBytes
}

// MainText returns a sentence about what takes the most space, or "" if that is unknown. A job
// that is still writing comes first.
func (c Cause) MainText() string {
	switch {
	case c.isRunning():
		return c.Text()
	case c.other > 0 && c.partial:
		return "rc has not yet attributed " + partOfDisk(c.other, c.size)
	case c.other > 0:
		return "Files that rc does not manage use " + partOfDisk(c.other, c.size)
	case c.unowned > 0:
		return "Results and environments whose owners are unknown use " + partOfDisk(c.unowned, c.size)
	case c.use.User != "":
		return c.Text()
	}
	return ""
}

// Text returns a sentence about the data of the largest user, who must be known.
func (c Cause) Text() string {
	kind, bytes := c.LargestKind()
	amount := partOfDisk(bytes, c.size)
	switch {
	case c.job == nil:
		return fmt.Sprintf("%s's %s use %s", c.use.User, kind, amount)
	case c.inVolumes:
		return fmt.Sprintf("%s's volumes use %s, and %s %s is writing to them", c.use.User, amount, c.job.Kind, c.job.ID())
	case c.outside:
		return fmt.Sprintf("%s's job %s uses %s, outside its job directory", c.use.User, c.job.ID(), amount)
	}
	return fmt.Sprintf("%s's %s %s uses %s", c.use.User, c.job.Kind, c.job.ID(), amount)
}

// partOfDisk returns a text such as "564 of 602 MB". size is 0 if it is unknown.
func partOfDisk(bytes, size int64) string {
	if size < bytes { // compression and hard links can also cause this
		return textfmt.Size(bytes)
	}
	unit := 1e3
	for _, name := range []string{"kB", "MB", "GB", "TB"} {
		// Whole numbers are precise enough if they have three digits.
		if part, whole := float64(bytes)/unit, float64(size)/unit; part >= 100 && whole < 1000 {
			return fmt.Sprintf("%.0f of %.0f %s", part, whole, name)
		}
		unit *= 1e3
	}
	return textfmt.Size(bytes) + " of " + textfmt.Size(size)
}

var listVolumes = suggest.RC("List your volumes", "volume", "list", "--all")

// OwnerAdvice tells the user with the most data on the disk how to list that data.
func (c Cause) OwnerAdvice(host string) suggest.Message {
	switch kind, _ := c.LargestKind(); {
	case c.job != nil && c.outside:
		return suggest.Textf("%s writes these files outside its job directory", c.job.ID()).With(steps.ShowJob(c.job.ID()))
	case c.job != nil && !c.inVolumes:
		return suggest.Text("Delete what you no longer need").With(suggest.RC("List the files", "files", c.job.ID()))
	case kind == wire.HoldsVolumes:
		return suggest.Text("Delete or move what you no longer need").With(listVolumes)
	case kind == wire.HoldsResults:
		return suggest.Text("Fetch or delete your results").With(suggest.RC("List them", "files", "--unfetched"))
	}
	return suggest.Text("The host deletes an environment once no job uses it").With(suggest.RC("See the usage", "describe", host))
}

// RemedyFor returns advice on freeing space on host's full disk, addressed to the user named by
// reader. Only a job's owner is shown the commands that delete the job's files.
func (c Cause) RemedyFor(reader, host string) suggest.Message {
	switch owner := c.use.User; {
	case reader != owner && c.isRunning():
		return suggest.Textf("Ask %s to stop it and free space", owner).With(suggest.RC("An administrator can also stop it", "kill", c.job.ID()))
	case reader != owner:
		return suggest.Textf("Ask %s to free space", owner).With(steps.ShowStatus)
	case c.job == nil:
		return c.OwnerAdvice(host)
	}
	stop := suggest.RC("Stop it", "kill", c.job.ID())
	deleteFiles := func(label string) suggest.Step { return suggest.RC(label, "files", c.job.ID(), "--delete") }
	switch j := c.job; {
	case c.inVolumes:
		return suggest.Text("Stop it, then delete or move what you no longer need").With(listVolumes, stop)
	case c.outside:
		return suggest.Text("Stop it, then delete those files").With(stop)
	case j.State.Terminal():
		return suggest.Text("It has ended").With(deleteFiles("If you no longer need its files, delete them"))
	case j.Kind != model.KindJob || !j.HasDirectory():
		return suggest.Text("It is still running").With(stop)
	}
	return suggest.Text("It is still running").With(stop, deleteFiles("When it has ended, delete its files"))
}
