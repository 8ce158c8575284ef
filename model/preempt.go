package model

// Victim describes the preemptible job on a device, as far as the choice among such jobs depends on it.
type Victim struct {
	Job     uint64 `cbor:"1,keyasint"`           // of rank 0
	Devices int    `cbor:"2,keyasint,omitempty"` // on all its hosts
	// StartMS is the uptime at which it has started on the last of its hosts. Until a host reports the start,
	// the placement counts.
	StartMS int64 `cbor:"3,keyasint,omitempty"`
	// Stopping: it is already being killed on this host. Devices and StartMS are 0.
	Stopping bool `cbor:"4,keyasint,omitempty"`
}

// DueMS returns the uptime from which the job can be stopped. afterMS is Settings.PreemptAfter.
func (v *Victim) DueMS(afterMS int64) int64 {
	if v.Stopping {
		return 0
	}
	return v.StartMS + afterMS
}

// Preemption describes the Claim of a job for which preemptible jobs are stopped.
type Preemption struct {
	AtMS int64 `cbor:"1,keyasint,omitempty"` // uptime of the claim
	// SinceMS is Turn.SinceMS of the owner before the claim, which it gets back if the claim fails.
	SinceMS int64 `cbor:"2,keyasint,omitempty"`
	// RuntimeS is the time limit that the job had requested; 0: none. A longer one could delay the reservation.
	RuntimeS int64 `cbor:"3,keyasint,omitempty"`
}
