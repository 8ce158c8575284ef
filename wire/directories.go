package wire

import "rcd/model"

// Directories tells a host which job directories to keep, upload or delete, according to the
// cluster state at Raft index Index. Each message replaces the previous one. The leader sends it
// when the host's agent connects, after each change, and after acknowledging the outcome of a job
// that has a directory.
type Directories struct {
	Generation uint64 `cbor:"1,keyasint"`
	Index      uint64 `cbor:"2,keyasint"`
	// Keep lists the directories that a job, hold (interactive GPU reservation), file transfer or
	// upload still needs. Each is identified by the job number in its name. The list is sorted.
	Keep []uint64 `cbor:"3,keyasint,omitempty"`
	// Uploads lists the next uploads that the host must perform: rc save requests first, and then
	// uploads that have not failed yet. The host cancels an upload that is no longer listed.
	Uploads []Upload `cbor:"4,keyasint,omitempty"`
	// MaxBytes is the largest upload that the controllers accept (the max_bundle_bytes setting).
	// The host does not need to read results that are larger.
	MaxBytes int64 `cbor:"5,keyasint,omitempty"`
	// Fallbacks and Superseded list directories left by a job's earlier attempts (runs). The files
	// in Fallbacks have been copied to a later attempt, so the host does not treat them as the only
	// copy of the job's results while they are listed. The host deletes the directories in
	// Superseded immediately. The Host field is empty in both lists.
	Fallbacks  []model.OldDirectory `cbor:"6,keyasint,omitempty"`
	Superseded []model.OldDirectory `cbor:"7,keyasint,omitempty"`
}

// Upload tells a host to send the result files of one run of a job to the controllers.
type Upload struct {
	model.JobRef
	Directory uint64 `cbor:"3,keyasint"` // the job number in the directory's name
	// Request is the number of the latest rc save request, which stores a running job's results. It
	// is 0 if the run has ended.
	Request uint32   `cbor:"4,keyasint,omitempty"`
	Results []string `cbor:"5,keyasint,omitempty"` // the result paths, as in model.JobSpec
	Owner   string   `cbor:"6,keyasint,omitempty"` // identifies the job's owner, as in StartJob
	// Account is the submitter's verified name, as in StartJob, and Device is one of the job's
	// devices. Together they determine which Unix user the job runs as.
	Account string `cbor:"7,keyasint,omitempty"`
	Device  string `cbor:"8,keyasint,omitempty"`
	// Failed is set if the cluster state records a failure of this upload. The host retries it
	// every ten minutes.
	Failed bool `cbor:"9,keyasint,omitempty"`
	// Bundle is the ID of the project snapshot that the job was submitted with, or "".
	Bundle string `cbor:"10,keyasint,omitempty"`
	// Part selects which files to store: those in the Results paths, or the other files that the
	// job wrote. Served is set if the host also sends the files directly to the job's later
	// attempts on other hosts (see model.Run.Served). The host's ResultsReport then includes the
	// sizes of both sets of files.
	Part   model.Part `cbor:"11,keyasint,omitempty"`
	Served bool       `cbor:"12,keyasint,omitempty"`
}

// DirectoryOrder is the part of StartJob that tells the host how to set up the directory for a job,
// a hold (interactive GPU reservation) or a file transfer.
type DirectoryOrder struct {
	Number uint64 `cbor:"1,keyasint"` // the job number in the directory's name
	// Reuse is set if the job's previous attempt (run) was on this host. The job then starts in
	// that attempt's directory if it is intact. Otherwise, the host creates a new directory, even
	// if it has one from an older attempt. For a file transfer, Reuse means that the job whose
	// files are transferred ran on this host, so a missing directory must have been deleted.
	Reuse bool `cbor:"2,keyasint,omitempty"`
	// Layers is set if a new directory may need earlier results on top of the uploaded project. The
	// host then requests the list of those results (a Layers value).
	Layers bool `cbor:"3,keyasint,omitempty"`
	// KeepsAll is set if every file that the job writes carries over to its later attempts, even
	// outside its result paths.
	KeepsAll bool `cbor:"4,keyasint,omitempty"`
	// Key 5 is reserved: old agents read it as permission to delete the only copy of results.

	// Pausable is set if the host must refuse the job while it pauses the submitter (see
	// model.Job.Pausable). It is set only from feature level 11 on.
	Pausable bool `cbor:"6,keyasint,omitempty"`
}
