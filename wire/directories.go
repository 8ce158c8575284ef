package wire

import "rcd/model"

// Directories is what the lease table needs of the directories of a host, as of an index. Each message
// replaces the one before. The leader sends it after the welcome, after each change, and after it has
// acknowledged the outcome of a job with a directory.
type Directories struct {
	Generation uint64 `cbor:"1,keyasint"`
	Index      uint64 `cbor:"2,keyasint"`
	// Keep are the numbers of the directories that a job, a hold, a copy or an upload needs, sorted.
	Keep []uint64 `cbor:"3,keyasint,omitempty"`
	// Uploads are the first of those that the host must make: requests of rc save, then those that have not
	// failed yet. The host stops one that is no longer listed.
	Uploads []Upload `cbor:"4,keyasint,omitempty"`
	// MaxBytes is the setting max_bundle_bytes. The host need not read larger results.
	MaxBytes int64 `cbor:"5,keyasint,omitempty"`
	// Fallbacks are directories whose files a later attempt has got. They are no last copies while they are listed.
	// The host deletes the Superseded ones at once. Neither has a Host.
	Fallbacks  []model.OldDirectory `cbor:"6,keyasint,omitempty"`
	Superseded []model.OldDirectory `cbor:"7,keyasint,omitempty"`
}

// Upload is an order to store the results of an attempt.
type Upload struct {
	model.JobRef
	Directory uint64 `cbor:"3,keyasint"` // the number in its name
	// Request is the number of the last request of rc save; 0: the attempt has ended.
	Request uint32   `cbor:"4,keyasint,omitempty"`
	Results []string `cbor:"5,keyasint,omitempty"` // as in model.JobSpec
	Owner   string   `cbor:"6,keyasint,omitempty"` // as in StartJob
	// Account is as in StartJob, and Device one of the attempt. They determine the user of the job.
	Account string `cbor:"7,keyasint,omitempty"`
	Device  string `cbor:"8,keyasint,omitempty"`
	// Failed: the lease table has a failure of this upload. It is tried again every ten minutes.
	Failed bool `cbor:"9,keyasint,omitempty"`
	// Bundle is the ID of the files of the submit, or "".
	Bundle string `cbor:"10,keyasint,omitempty"`
	// Part is what to store. Served is model.Run.Served: the report then has the sizes of both parts.
	Part   model.Part `cbor:"11,keyasint,omitempty"`
	Served bool       `cbor:"12,keyasint,omitempty"`
}

// DirectoryOrder is the part of StartJob about the directory of a job, or the one that a hold or a copy uses.
type DirectoryOrder struct {
	Number uint64 `cbor:"1,keyasint"` // in its name
	// Reuse: the last attempt has run on this host, and the job starts in its directory if that is intact.
	// Otherwise the host makes a new one, also if it has one of an older attempt. For a copy: the program
	// of its job has run on this host, so a directory that is missing was deleted.
	Reuse bool `cbor:"2,keyasint,omitempty"`
	// Layers: a new directory can have more than the files of the submit. The host requests the Layers of the job.
	Layers bool `cbor:"3,keyasint,omitempty"`
	// KeepsAll is as in model.Job, and LastResort as in model.Work.
	KeepsAll   bool `cbor:"4,keyasint,omitempty"`
	LastResort bool `cbor:"5,keyasint,omitempty"`
}
