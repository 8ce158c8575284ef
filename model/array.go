package model

import "strconv"

// ArrayID returns the public ID of the array whose first job has number n, such as "a-12".
func ArrayID(n uint64) string { return "a-" + strconv.FormatUint(n, 10) }

// ParseArrayID returns the number in an array ID. It accepts only the canonical form.
func ParseArrayID(id string) (uint64, bool) { return parseID(id, "a-") }

// Array is the stored record of a job array: a set of jobs (its members) that were submitted
// together. The record is deleted when its last member is. Members usually share one Template. If
// each has its own specification instead, the array is called a batch, and gets a record only when
// it is killed or one of its members is deleted.
type Array struct {
	Number uint64 `cbor:"1,keyasint"` // the first job's number; the others are consecutive
	Size   int    `cbor:"2,keyasint"` // number of members, including deleted ones
	// Template is the specification that the members share, or nil for a batch. If it is set,
	// Identity identifies the token that submitted them, as in Job.Identity.
	Template *Template `cbor:"3,keyasint,omitempty"`
	Identity string    `cbor:"4,keyasint,omitempty"`
	AtOnce   int       `cbor:"5,keyasint,omitempty"` // maximum members running at once; 0: no limit
	MaxFails int       `cbor:"6,keyasint,omitempty"` // cancel the rest after this many failures; 0: no limit
	// Stopped explains to users why the array's queued members were cancelled. It is "" if they
	// have not been cancelled.
	Stopped string `cbor:"7,keyasint,omitempty"`
	// Pruned counts the deleted members, so that the array's overall result is still known.
	Pruned ArrayCounts `cbor:"8,keyasint"`
	// Announced is set once a member that requests notifications (JobSpec.Notify) has started, so
	// that later members do not send further notifications that the array has started.
	Announced bool `cbor:"9,keyasint,omitempty"`
	// Missing lists the hosts on which members failed because their program, directory, image or account
	// did not exist there. It is nil if there are none.
	Missing *Missing `cbor:"245,keyasint,omitempty"`
	// AtOnceChanged is set if AtOnce was changed after submission. In that case, more members may
	// already have been allowed to start than the new limit permits.
	AtOnceChanged bool `cbor:"332,keyasint,omitempty"`
	// ImageDigest is the first UsedImage.Digest of any member, which all others must run. It is set only
	// with a Template, from feature level 12 on.
	ImageDigest string `cbor:"164,keyasint,omitempty"`
}

// ID returns the public ID.
func (a *Array) ID() string { return ArrayID(a.Number) }

// ArrayCounts counts an array's members by state. Each member is in exactly one of the first five
// fields, and may also be counted in Started and CutShort.
type ArrayCounts struct {
	Queued    int `cbor:"1,keyasint,omitempty"`
	Running   int `cbor:"2,keyasint,omitempty"` // includes assigned jobs
	Succeeded int `cbor:"3,keyasint,omitempty"`
	Failed    int `cbor:"4,keyasint,omitempty"` // includes lost jobs and those ended by a limit
	Cancelled int `cbor:"5,keyasint,omitempty"` // ended in the queue, or killed by a user
	Started   int `cbor:"6,keyasint,omitempty"` // have had devices; excludes Job.CancelledUnstarted
	// CutShort counts the members that succeeded only after being signaled that their time limit
	// was near, so their work may be incomplete (see Job.CutShort).
	CutShort int `cbor:"271,keyasint,omitempty"`
}

// Plus returns c plus o if sign is 1, or c minus o if sign is -1.
func (c ArrayCounts) Plus(o ArrayCounts, sign int) ArrayCounts {
	return ArrayCounts{
		c.Queued + sign*o.Queued, c.Running + sign*o.Running, c.Succeeded + sign*o.Succeeded,
		c.Failed + sign*o.Failed, c.Cancelled + sign*o.Cancelled, c.Started + sign*o.Started,
		c.CutShort + sign*o.CutShort,
	}
}

// Total returns the number of counted members.
func (c ArrayCounts) Total() int { return c.Queued + c.Running + c.Succeeded + c.Failed + c.Cancelled }

// Ended reports whether no member is queued or running.
func (c ArrayCounts) Ended() bool { return c.Queued+c.Running == 0 }

// ArraySummary is an array with its current member counts, including deleted members. The counts
// add up to Size, unless members were lost when the cluster was restored from a backup.
type ArraySummary struct {
	Array
	ArrayCounts
	Limited int  // queued members held back by the limit on running members (AtOnce)
	First   *Job // the first member that has not been deleted
}

// AllSucceeded reports whether every member has succeeded.
func (s *ArraySummary) AllSucceeded() bool { return s.Succeeded == s.Size }

// InArray reports whether the job is a member of the job array numbered j.Array. A non-zero j.Array
// is not enough: a multi-node job is stored as one job per host, and those jobs also have the field
// set.
func (j *Job) InArray() bool { return j.Array != 0 && j.Hosts <= 1 }

// Index returns an array member's zero-based index: the number of its combination of parameter
// values, or its position in a batch of separately specified jobs.
func (j *Job) Index() int {
	if j.Template != nil || !j.InArray() {
		return int(j.Combination)
	}
	return int(j.Number - j.Array)
}

// Tally returns the ArrayCounts for this job alone. Adding up the tallies of an array's members
// gives the array's counts.
func (j *Job) Tally() (c ArrayCounts) {
	switch {
	case j.State == JobQueued:
		c.Queued = 1
	case j.State.Active():
		c.Running = 1
	case j.State == JobSucceeded:
		c.Succeeded = 1
		if j.CutShort {
			c.CutShort = 1
		}
	case j.Lease == 0 && j.End != EndStartFailed, j.State == JobKilled && j.KillRequested && j.KillCause.ByUser():
		c.Cancelled = 1
	default:
		c.Failed = 1
	}
	if (j.Lease != 0 || j.Attempt > 0) && !j.CancelledUnstarted() {
		c.Started = 1
	}
	return c
}

// CancelledUnstarted reports whether the job was killed before its program was ever known to start:
// it was still queued or waiting for its files, it missed its deadline for starting, or a user
// cancelled it before its host reported a start.
func (j *Job) CancelledUnstarted() bool {
	if j.State != JobKilled || j.Starts() > 0 || j.StartUptimeMS != 0 {
		return false
	}
	killedByUser := j.KillRequested && j.KillCause.ByUser()
	return j.Lease == 0 || j.AwaitsFiles() || j.End == EndQueueTimeout || killedByUser
}
