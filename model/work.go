package model

import "path"

// Work tracks where a job's results (the files that it wrote) are, and which uploads to the
// controllers are pending. A multi-node job has a separate Work for each host. Work contains no
// file names, because all users can read the cluster state. Like the job record that points to it,
// a Work is immutable.
type Work struct {
	Run Run `cbor:"1,keyasint,omitzero"`
	// Stored is the newest copy of the results that the controllers have; nil: none.
	Stored *Version `cbor:"2,keyasint,omitempty"`
	// Unsaved is why the latest attempt's final results could not be stored, or 0 if nothing has
	// failed.
	Unsaved Unsaved `cbor:"3,keyasint,omitempty"`

	// Requested counts rc save requests, and Answered is the last request that the host answered.
	// SaveFailed is why that request failed, or 0.
	Requested  uint32  `cbor:"4,keyasint,omitempty"`
	Answered   uint32  `cbor:"5,keyasint,omitempty"`
	SaveFailed Unsaved `cbor:"6,keyasint,omitempty"`

	// BoundTo is the only host on which the queued job can start, because results that it needs are only there.
	BoundTo   string `cbor:"7,keyasint,omitempty"`
	BoundAtMS int64  `cbor:"8,keyasint,omitempty"`
	// BarredAtMS is when the BoundTo host became unable to start the job, for example because its
	// disk is full, or 0.
	BarredAtMS int64 `cbor:"325,keyasint,omitempty"`
	// Released is set if the queued job no longer waits for the result files that it should start
	// with, and may start without them. The flag is cleared when the job next starts.
	Released bool `cbor:"9,keyasint,omitempty"`
	// Restored is set if the job was unfinished in the backup that the cluster was restored from,
	// so it may have run since.
	Restored bool `cbor:"10,keyasint,omitempty"`
	// Read is set while another unfinished job needs this job's results as its input.
	Read bool `cbor:"11,keyasint,omitempty"`
	// Reuses is set if the current attempt must start in the job directory that already exists on
	// its host, instead of in a new one.
	Reuses bool `cbor:"13,keyasint,omitempty"`
	// Lacks is a pending note for the owner, or nil. It says that this job needs the results of
	// earlier jobs, which had not been stored when the current attempt was assigned to a host.
	Lacks *WorkNote `cbor:"14,keyasint,omitempty"`
	// Notes tells the owner about recent attempts that started with different files than expected,
	// oldest first. It has at most MaxWorkNotes elements.
	Notes []WorkNote `cbor:"12,keyasint,omitempty"`

	// The following fields are set only from feature level 5 on. served.go explains how files are
	// passed from one attempt to the next.

	// Sizes holds the number and size of the result files, as of the end of the attempt in Run or
	// its last rc save. It is nil if the host has not reported them.
	Sizes *ResultSizes `cbor:"500,keyasint,omitempty"`
	// Rest and RestUnsaved are like Stored and Unsaved, but for the files that the job wrote
	// outside its --results paths.
	Rest        *Version `cbor:"501,keyasint,omitempty"`
	RestUnsaved Unsaved  `cbor:"502,keyasint,omitempty"`
	// RestRequest is the number (see Requested) of a half-finished rc save, which has stored the
	// files in the --results paths but not yet the other files, or 0. RestSaveFailed is why the
	// last save omitted those other files, or 0 if it did not. Both are set from feature level 6
	// on.
	RestRequest    uint32  `cbor:"850,keyasint,omitempty"`
	RestSaveFailed Unsaved `cbor:"851,keyasint,omitempty"`
	// Saved is the copy of the results that the last rc save stored, in any attempt, or nil. It has
	// the same retention period as Stored.
	Saved *Version `cbor:"503,keyasint,omitempty"`
	// Fallback is the earlier attempt to resume from if the host of Run is lost. It is the most
	// recent attempt on another host from which Run received its files, and its directory is kept
	// on that host.
	Fallback *Run `cbor:"504,keyasint,omitempty"`
	// Superseded lists the job directories of attempts older than Fallback, oldest first. They are
	// no longer needed, so their hosts delete them.
	Superseded []OldDirectory `cbor:"505,keyasint,omitempty"`
	// FetchFrom is set while a job that has not started needs files that exist only on hosts. It
	// names the host with the most of those files. The job prefers that host, and can only run on a
	// host that can download from other hosts (ProtocolServed).
	FetchFrom string `cbor:"506,keyasint,omitempty"`
	// AwaySinceMS is when the queued job began to wait for files on an unreachable host, or 0.
	AwaySinceMS int64 `cbor:"507,keyasint,omitempty"`
	// LastCopy is set if the host that ran the job may have deleted its own copy of the results, so
	// that only the controllers still have them.
	LastCopy bool `cbor:"509,keyasint,omitempty"`
	// Retained is set if the controllers have a last copy of a finished job's files that the owner
	// has not fetched. The job then stays in the history. It is set only from feature level 11 on.
	Retained bool `cbor:"1471,keyasint,omitempty"`
	// EvictedAtMS is when the controllers deleted the last copy of the results to free space, or 0
	// if they have not. It is set only below feature level 11.
	EvictedAtMS int64 `cbor:"510,keyasint,omitempty"`
	// LastResort is set, only below feature level 11, once a job that no host had disk space for has
	// been given a second try. It exists so that old Raft logs replay identically.
	LastResort bool `cbor:"511,keyasint,omitempty"`

	// The following fields are set only from feature level 6 on.

	// StoredProgressMS is how much of the job's runtime would survive the loss of its host. It is
	// the latest Run.ProgressMS at which the controllers had a copy of all the job's files, inside
	// and outside the --results paths.
	StoredProgressMS int64 `cbor:"840,keyasint,omitempty"`
	// WaitStoppedUptimeMS is the cluster uptime at which the owner last told the job to stop
	// waiting for its files on the unreachable host Run.Host, or 0.
	WaitStoppedUptimeMS int64 `cbor:"841,keyasint,omitempty"`

	// Purged is set if the job's stored files, including its uploaded project, were deleted with
	// --purge. It is set only from feature level 7 on.
	Purged bool `cbor:"989,keyasint,omitempty"`
	// PurgedResults lists the storage IDs (Bundle.ID) of the purged results, each preceded by a
	// space, so that a purge can be repeated.
	PurgedResults string `cbor:"990,keyasint,omitempty"`

	// Receipt is zero until the owner has downloaded the final results. It is set only from feature
	// level 11 on.
	Receipt Receipt `cbor:"1480,keyasint,omitzero"`
}

// Run describes the most recent attempt in which a job's program started, and therefore where its
// newest files are. It is zero if the program has never started.
type Run struct {
	Host      string   `cbor:"1,keyasint,omitempty"`
	Devices   []string `cbor:"2,keyasint,omitempty"`
	Lease     uint64   `cbor:"3,keyasint,omitempty"` // 0: not known
	Attempt   uint32   `cbor:"4,keyasint,omitempty"` // from 1
	Directory string   `cbor:"5,keyasint,omitempty"` // the job's directory on Host, as in Job.Directory
	EndedAtMS int64    `cbor:"6,keyasint,omitempty"` // 0 while it is running
	// Served is set if later attempts receive every file that this attempt wrote, even outside the
	// --results paths. Files that the controllers do not store are then downloaded directly from
	// Host. This requires Job.KeepsAll and an agent that supports ProtocolServed.
	Served bool `cbor:"7,keyasint,omitempty"`
	// ProgressMS is the total runtime that went into the attempt's files, including earlier
	// attempts and resumed jobs. While the attempt runs, it keeps the value from the attempt's
	// start. It is counted from feature level 6 on.
	ProgressMS int64 `cbor:"842,keyasint,omitempty"`
}

// IsZero reports whether no program of the job has started.
func (r Run) IsZero() bool { return r.Host == "" }

// Version is a stored snapshot of a job's results.
type Version struct {
	Bundle  *Bundle `cbor:"1,keyasint,omitempty"` // nil if the job had no results
	Lease   uint64  `cbor:"2,keyasint"`
	Attempt uint32  `cbor:"3,keyasint"` // from 1
	AtMS    int64   `cbor:"4,keyasint"` // when it was stored
	// Final is set if the version was stored after the attempt ended, instead of by rc save.
	Final bool `cbor:"5,keyasint,omitempty"`
	// ProgressMS is the total runtime that went into these files (see Run.ProgressMS).
	ProgressMS int64 `cbor:"843,keyasint,omitempty"`
	// Fetched is set if the owner has downloaded all of these files, from feature level 11 on.
	Fetched bool `cbor:"1470,keyasint,omitempty"`
}

// Current reports whether Stored contains the final results of the latest attempt.
func (w *Work) Current() bool {
	return w.Stored != nil && w.Stored.Final && w.Stored.Lease == w.Run.Lease
}

// WorkState returns a copy of j.Work. A job that ran while the cluster was below feature level 4
// has no Work, so the result's Run is then derived from the job's other fields.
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

// AsRun returns the current attempt as a Run. The job must have a host.
func (j *Job) AsRun() Run {
	return Run{Host: j.Host, Devices: j.Devices, Lease: j.Lease, Attempt: j.Attempt + 1, Directory: j.Directory, EndedAtMS: j.FinishedAtMS}
}

// BoundTo returns the only host on which the queued job can start because it needs results that are
// only there, or "".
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
	if j.Files { // a job with copied files stays on its host
		return false
	}
	// Upload if the job is queued again. Keep uploading even after it is assigned to the same host,
	// because the new attempt can still fail before its program starts.
	restartsOnSameHost := j.Host == w.Run.Host && j.Hosts <= 1
	return j.State == JobQueued || restartsOnSameHost
}

// Uploading reports whether an upload of the finished attempt's results is pending and has not
// failed.
func (j *Job) Uploading() bool { return j.WantsUpload() && j.Work.Unsaved == 0 }

// WantsSave reports whether an rc save request is waiting for the host's answer.
func (j *Job) WantsSave() bool {
	return j.State == JobRunning && j.Work != nil && j.Work.Requested > j.Work.Answered
}

// DirectoryJob returns the number of the job whose directory j uses, which is normally j itself. A
// file transfer job uses the directory of the job whose files it copies, and a reservation created
// by --keep uses the directory of the failed job. j.HasDirectory must be true.
func (j *Job) DirectoryJob() uint64 {
	switch {
	case j.Kind == KindCopy:
		return j.Of
	case j.HeldAfter != 0:
		return j.HeldAfter
	}
	return j.Number
}

// DirectoryNumber returns the job number in the name of the job's directory on a host. A multi-node
// job has a different job number on each host, but names all its directories after the first (rank
// 0). The exception is a directory that an older agent created, which has that host's own number.
func (j *Job) DirectoryNumber(host string) uint64 {
	if run := j.WorkState().Run; run.Host == host {
		if number, ok := ParseJobID(path.Base(run.Directory)); ok && number == j.Number {
			return number
		}
	}
	return j.FirstRank()
}
