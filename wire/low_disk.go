package wire

// LowDisk is a host's warning that its disk is nearly full, even though the host deletes everything
// that it can without losing work. Sizes are in bytes.
type LowDisk struct {
	Free int64 `cbor:"1,keyasint"`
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
	// InVolumes is set, together with Outside, if Largest counts files in volumes that rc has
	// created.
	InVolumes bool `cbor:"865,keyasint,omitempty"`
}

// JobBytes is the disk space used by one job's results.
type JobBytes struct {
	Job   uint64 `cbor:"1,keyasint"`
	Bytes int64  `cbor:"2,keyasint"`
}
