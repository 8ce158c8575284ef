package wire

// LowDisk is the warning of a host whose disk is nearly full, although it deletes what costs no work. Sizes are in bytes.
type LowDisk struct {
	Free int64 `cbor:"1,keyasint"`
	// Reserve is the free space below which the host deletes results that the cluster does not have.
	Reserve int64 `cbor:"2,keyasint"`
	// AtRisk is the size of these results, and Jobs the number of their jobs.
	AtRisk int64 `cbor:"3,keyasint,omitempty"`
	Jobs   int   `cbor:"4,keyasint,omitempty"`
	// Inodes: the disk lacks inodes, and not bytes.
	Inodes bool `cbor:"5,keyasint,omitempty"`
	// Stalled: a deletion has freed no space, so the host deletes no more of these results.
	Stalled bool `cbor:"540,keyasint,omitempty"`
	// Protected are the results that it does not delete yet, see model.ProtectedFor; nil: none. AtRisk omits them.
	Protected *ProtectedJobs `cbor:"840,keyasint,omitempty"`
	// Dir is a directory on the disk, and ID identifies the disk for a controller on the same machine.
	Dir string `cbor:"860,keyasint,omitempty"`
	ID  string `cbor:"861,keyasint,omitempty"`
	// Largest is the job that uses the most of the disk, running or not; nil: none uses much.
	Largest *JobBytes `cbor:"862,keyasint,omitempty"`
	// Outside: Largest counts files that the job has open for writing outside of its directory.
	Outside bool `cbor:"863,keyasint,omitempty"`
	// Endangered lists the jobs behind AtRisk. It is nil if there are none, or if the agent is older.
	Endangered *ProtectedJobs `cbor:"864,keyasint,omitempty"`
}

// ProtectedJobs are the jobs with protected results on a disk, or those in LowDisk.Endangered.
type ProtectedJobs struct {
	Jobs    int        `cbor:"1,keyasint"`
	Bytes   int64      `cbor:"2,keyasint"`
	Largest []JobBytes `cbor:"3,keyasint"` // the first few, by size
}

// JobBytes is the room that the results of a job take.
type JobBytes struct {
	Job   uint64 `cbor:"1,keyasint"`
	Bytes int64  `cbor:"2,keyasint"`
}
