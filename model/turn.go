package model

// Turn is the fair scheduling state of a user who has queued jobs or holds devices. Jobs in CPU
// slots are tracked in a separate row.
type Turn struct {
	User string `cbor:"1,keyasint"` // see scheduler.PartyOf
	// SinceMS is the uptime at which a job of the user last got devices or, before that, at which the row
	// was created.
	SinceMS int64 `cbor:"2,keyasint"`
	Devices int64 `cbor:"3,keyasint"` // under live leases
}
