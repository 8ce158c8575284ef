package model

import "path"

// Work tracks where a job's results are and which uploads are pending. Each rank of a multi-node
// job has its own. It contains no file names, because all users can read the lease table. Like a
// row, it is immutable.
type Work struct {
	Run Run `cbor:"1,keyasint,omitzero"`
	// Stored is the newest version that the cluster has; nil: none.
	Stored *Version `cbor:"2,keyasint,omitempty"`
	// Unsaved is why the final results of Run could not be stored, or 0 if nothing has failed.
	Unsaved Unsaved `cbor:"3,keyasint,omitempty"`

	// Requested counts rc save requests, and Answered is the last request that the host answered.
	// SaveFailed is why that request failed, or 0.
	Requested  uint32  `cbor:"4,keyasint,omitempty"`
	Answered   uint32  `cbor:"5,keyasint,omitempty"`
	SaveFailed Unsaved `cbor:"6,keyasint,omitempty"`

	// BoundTo is the only host on which the queued job can start, because results that it needs are only there.
	BoundTo   string `cbor:"7,keyasint,omitempty"`
	BoundAtMS int64  `cbor:"8,keyasint,omitempty"`
	// BarredAtMS is when the BoundTo host began to refuse the job or to lack a required capability,
	// or 0.
	BarredAtMS int64 `cbor:"325,keyasint,omitempty"`
	// Released: the job no longer waits for results, until its next start.
	Released bool `cbor:"9,keyasint,omitempty"`
	// Restored is set if the job was unfinished in a restored lease table, so it may have run
	// since.
	Restored bool `cbor:"10,keyasint,omitempty"`
	// Read is set while an unfinished job takes input files from this job.
	Read bool `cbor:"11,keyasint,omitempty"`
	// Reuses is set if the current attempt must start in the existing directory on its host.
	Reuses bool `cbor:"13,keyasint,omitempty"`
	// Lacks is the note about the sources that were not stored when the present attempt got its host.
	Lacks *WorkNote `cbor:"14,keyasint,omitempty"`
	// Notes are about the last starts, oldest first, at most MaxWorkNotes.
	Notes []WorkNote `cbor:"12,keyasint,omitempty"`

	// The following fields are set only from feature level 5 on; see served.go.

	// Sizes are those at the end of Run, or at its last rc save; nil: its host has not reported them.
	Sizes *ResultSizes `cbor:"500,keyasint,omitempty"`
	// Rest and RestUnsaved are Stored and Unsaved for PartRest.
	Rest        *Version `cbor:"501,keyasint,omitempty"`
	RestUnsaved Unsaved  `cbor:"502,keyasint,omitempty"`
	// RestRequest is the request of rc save whose paths are stored and whose rest is still due; 0: none.
	// RestSaveFailed is why the last save has left out its rest; 0: it has not. Both are set from feature level 6 on.
	RestRequest    uint32  `cbor:"850,keyasint,omitempty"`
	RestSaveFailed Unsaved `cbor:"851,keyasint,omitempty"`
	// Saved is the version of the last rc save in any attempt; nil: none. It stays as long as Stored.
	Saved *Version `cbor:"503,keyasint,omitempty"`
	// Fallback is the latest attempt on another host from which Run received its files. Its
	// directory is used if the host of Run is lost.
	Fallback *Run `cbor:"504,keyasint,omitempty"`
	// Superseded are the directories of attempts before that, which their hosts delete; oldest first.
	Superseded []OldDirectory `cbor:"505,keyasint,omitempty"`
	// FetchFrom is set while a job that has not started needs files that only hosts have. It is the host with
	// most of them. The job prefers that host, and needs one with ProtocolServed.
	FetchFrom string `cbor:"506,keyasint,omitempty"`
	// AwaySinceMS is when the queued job began to wait for files on an unreachable host, or 0.
	AwaySinceMS int64 `cbor:"507,keyasint,omitempty"`
	// LastCopy: the host of Run may have deleted the results, so the copy of the controllers is the last one.
	LastCopy bool `cbor:"509,keyasint,omitempty"`
	// EvictedAtMS is when the controllers have given up that copy; 0: they have not.
	EvictedAtMS int64 `cbor:"510,keyasint,omitempty"`
	// LastResort is set if no host had disk space for the job. Its next host may then delete old
	// results even if no other copy exists.
	LastResort bool `cbor:"511,keyasint,omitempty"`

	// The following fields are set only from feature level 6 on.

	// StoredProgressMS is the last Run.ProgressMS at which the controllers had both parts.
	StoredProgressMS int64 `cbor:"840,keyasint,omitempty"`
	// WaitStoppedUptimeMS is when the owner has last ended the wait of Run for its silent host; 0: never.
	WaitStoppedUptimeMS int64 `cbor:"841,keyasint,omitempty"`

	// Purged: the job has given up its stored files, also those of its submit. It is set only from feature level 7 on.
	Purged bool `cbor:"989,keyasint,omitempty"`
	// PurgedResults has the IDs of the bundles of its former results, each after a space, so that a purge can be repeated.
	PurgedResults string `cbor:"990,keyasint,omitempty"`
}

// Run is the last attempt of a job whose program has started. It is zero if there is none.
type Run struct {
	Host      string   `cbor:"1,keyasint,omitempty"`
	Devices   []string `cbor:"2,keyasint,omitempty"`
	Lease     uint64   `cbor:"3,keyasint,omitempty"` // 0: not known
	Attempt   uint32   `cbor:"4,keyasint,omitempty"` // from 1
	Directory string   `cbor:"5,keyasint,omitempty"` // as in Job
	EndedAtMS int64    `cbor:"6,keyasint,omitempty"` // 0: it runs
	// Served is set if the job has Job.KeepsAll and the host supports ProtocolServed. Later
	// attempts then receive PartRest too, and the host serves what the controllers do not store.
	Served bool `cbor:"7,keyasint,omitempty"`
	// ProgressMS is how long programs have run to write its files, also in earlier attempts and in resumed jobs.
	// While it runs, that is the value at its start. It is counted from feature level 6 on.
	ProgressMS int64 `cbor:"842,keyasint,omitempty"`
}

// IsZero reports whether no program of the job has started.
func (r Run) IsZero() bool { return r.Host == "" }

// Version is the results of a job at one time.
type Version struct {
	Bundle  *Bundle `cbor:"1,keyasint,omitempty"` // nil: the job had none
	Lease   uint64  `cbor:"2,keyasint"`
	Attempt uint32  `cbor:"3,keyasint"` // from 1
	AtMS    int64   `cbor:"4,keyasint"` // when it was stored
	// Final: it was made after the end of the attempt, and not by rc save.
	Final bool `cbor:"5,keyasint,omitempty"`
	// ProgressMS is Run.ProgressMS at that time.
	ProgressMS int64 `cbor:"843,keyasint,omitempty"`
}

// Current reports whether Stored contains the final results of the latest attempt.
func (w *Work) Current() bool {
	return w.Stored != nil && w.Stored.Final && w.Stored.Lease == w.Run.Lease
}

// WorkState returns a copy of Work. For a job that has run below feature level 4, it derives Work.Run from the row.
func (j *Job) WorkState() Work {
	if j.Work != nil {
		return *j.Work
	}
	var w Work
	if j.Kind != KindJob || !j.HasDirectory() {
		return w
	}
	if j.StartedAtMS != 0 {
		w.Run = j.AsRun()
		return w
	}
	for _, a := range j.Earlier {
		if a.StartedAtMS != 0 && len(a.Devices) > 0 {
			host, _ := SplitDeviceID(a.Devices[0])
			w.Run = Run{Host: host, Devices: a.Devices, Attempt: a.Number, EndedAtMS: a.FinishedAtMS}
			w.Unsaved = UnsavedOldHost
		}
	}
	return w
}

// AsRun returns the present attempt of a job that has a host.
func (j *Job) AsRun() Run {
	return Run{Host: j.Host, Devices: j.Devices, Lease: j.Lease, Attempt: j.Attempt + 1, Directory: j.Directory, EndedAtMS: j.FinishedAtMS}
}

// BoundTo returns Work.BoundTo.
func (j *Job) BoundTo() string {
	if j.Work == nil {
		return ""
	}
	return j.Work.BoundTo
}

// WantsUpload reports whether the host of Work.Run must upload the finished attempt's results. If
// Work.Unsaved is also set, the upload has failed and the host retries it.
func (j *Job) WantsUpload() bool {
	w := j.Work
	if w == nil || w.Run.EndedAtMS == 0 {
		return false
	}
	if j.NoResults || w.Current() || w.Unsaved.Final() {
		return false
	}
	if j.State.Terminal() {
		// After a drain, the host may be switched off before the owner resumes the job.
		return len(j.Results) > 0 || w.Read || j.KillCause == KillDrained
	}
	if j.Files { // it stays on its host
		return false
	}
	// A new attempt on the same host can still fail before its program starts, so keep uploading.
	restartsOnSameHost := j.Host == w.Run.Host && j.Hosts <= 1
	return j.State == JobQueued || restartsOnSameHost
}

// Uploading reports whether an upload is wanted and has not failed.
func (j *Job) Uploading() bool { return j.WantsUpload() && j.Work.Unsaved == 0 }

// WantsSave reports whether a request of rc save has no answer yet.
func (j *Job) WantsSave() bool {
	return j.State == JobRunning && j.Work != nil && j.Work.Requested > j.Work.Answered
}

// DirectoryJob returns the job whose directory a job, a kept hold or a copy with HasDirectory uses.
func (j *Job) DirectoryJob() uint64 {
	switch {
	case j.Kind == KindCopy:
		return j.Of
	case j.HeldAfter != 0:
		return j.HeldAfter
	}
	return j.Number
}

// DirectoryNumber returns the number in the name of the directory of the job on a host. All ranks have that of
// the first one, unless an older agent has made the directory.
func (j *Job) DirectoryNumber(host string) uint64 {
	if run := j.WorkState().Run; run.Host == host {
		if number, ok := ParseJobID(path.Base(run.Directory)); ok && number == j.Number {
			return number
		}
	}
	return j.FirstRank()
}
