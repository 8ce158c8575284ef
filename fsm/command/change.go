package command

// JobChange changes options of a queued job, or of the queued members of an array. A nil field keeps its
// value. No pointer has omitempty, which would also omit a pointer to zero.
type JobChange struct {
	Job      uint64 `cbor:"1,keyasint"`
	Array    bool   `cbor:"2,keyasint"` // Job is the number of an array
	By       string `cbor:"3,keyasint"`
	Identity string `cbor:"4,keyasint"` // scope of the caller's token
	Admin    bool   `cbor:"5,keyasint"`

	MaxRuntimeS *int64  `cbor:"6,keyasint"` // 0: the job gets the ceiling of its devices
	Priority    *int8   `cbor:"7,keyasint"`
	Name        *string `cbor:"8,keyasint"` // "": none
	// NoResults sets model.JobSpec.NoResults, and releases a job that waits for results.
	NoResults bool `cbor:"231,keyasint,omitempty"`
	// SetAtOnce replaces model.Array.AtOnce by AtOnce, also if no member is queued.
	SetAtOnce bool   `cbor:"330,keyasint,omitempty"`
	AtOnce    uint32 `cbor:"331,keyasint,omitempty"`
	// StopWaiting lets the job start without the files that it cannot get now. Later results still follow it.
	StopWaiting bool `cbor:"518,keyasint,omitempty"`
	// Typed sets model.Job.Typed, also of a job that is not queued. The command then changes nothing else.
	Typed bool `cbor:"985,keyasint,omitempty"`
}
