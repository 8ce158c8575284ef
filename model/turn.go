package model

// Turn is a user's fair-sharing record: how many devices they occupy and when they last got any.
// The scheduler compares these records to decide whose queued job goes next. The record exists
// while the user has queued jobs or occupies devices. A user's CPU-only jobs and preemptible jobs
// each have a separate record.
type Turn struct {
	User string `cbor:"1,keyasint"` // the user's name, with a suffix for a separate record; see scheduler.PartyOf
	// SinceMS is the cluster uptime at which one of the user's jobs last got devices. Until that
	// happens, it is when this record was created.
	SinceMS int64 `cbor:"2,keyasint"`
	Devices int64 `cbor:"3,keyasint"` // the number of devices currently allocated to the user's jobs
}
