package model

// Turn is the fair scheduling state of a user who has queued jobs or holds devices. Jobs in CPU
// slots are tracked in a separate row.
type Turn struct {
	User string `cbor:"1,keyasint"` // see scheduler.PartyOf
	// SinceMS is the uptime at which one of the user's jobs last got devices. Until that happens,
	// it is when this record was created.
	SinceMS int64 `cbor:"2,keyasint"`
	Devices int64 `cbor:"3,keyasint"` // the number of devices in the user's live leases
}
