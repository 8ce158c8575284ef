package wire

// LowDisk is a host's warning that its disk is nearly full, even though the host deletes everything
// that it can without losing work. Sizes are in bytes.
type LowDisk struct {
	Free int64 `cbor:"1,keyasint"`
	// Reserve is the free space below which the host deletes results that the controllers have not
	// stored. Only a 0.10.0 agent does that, so others omit Reserve, AtRisk, Jobs and Endangered.
	Reserve int64 `cbor:"2,keyasint"`
	// AtRisk is the size of the results that the host may delete although the controllers have not
	// stored them. Jobs is the number of jobs that those results belong to.
	AtRisk int64 `cbor:"3,keyasint,omitempty"`
	Jobs   int   `cbor:"4,keyasint,omitempty"`
	// Inodes is set if the disk is short of inodes rather than bytes.
	Inodes bool `cbor:"5,keyasint,omitempty"`
	// Dir is a directory on the disk. ID identifies the disk, so that a controller on the same
	// machine can tell whether it uses the same disk.
	Dir string `cbor:"860,keyasint,omitempty"`
	ID  string `cbor:"861,keyasint,omitempty"`
	// Largest is the running or finished job that uses the most disk space, or nil if no job uses
	// much.
	Largest *JobBytes `cbor:"862,keyasint,omitempty"`
	// Outside is set if Largest includes files that the job has open for writing outside its
	// directory.
	Outside bool `cbor:"863,keyasint,omitempty"`
	// Endangered lists the jobs whose results AtRisk counts, and which the host may therefore
	// delete. It is nil if there are none.
	Endangered *ProtectedJobs `cbor:"864,keyasint,omitempty"`
	// InVolumes is set, together with Outside, if Largest counts files in volumes that rc has
	// created.
	InVolumes bool `cbor:"865,keyasint,omitempty"`
}

// ProtectedJobs summarizes a set of jobs with results on a nearly full disk.
type ProtectedJobs struct {
	Jobs    int        `cbor:"1,keyasint"`
	Bytes   int64      `cbor:"2,keyasint"`
	Largest []JobBytes `cbor:"3,keyasint"` // the few jobs with the largest results
}

// JobBytes is the disk space used by one job's results.
type JobBytes struct {
	Job   uint64 `cbor:"1,keyasint"`
	Bytes int64  `cbor:"2,keyasint"`
}
