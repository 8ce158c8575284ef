package model

// Turn records how many devices a user occupies and when they last got any, which determines whose
// queued job goes next. It exists while the user has queued jobs or holds devices. A user's
// CPU-only jobs have a separate record.
type Turn struct {
	User string `cbor:"1,keyasint"` // see scheduler.PartyOf
	// SinceMS is the uptime at which one of the user's jobs last got devices. Until that happens,
	// it is when this record was created.
	SinceMS int64 `cbor:"2,keyasint"`
	Devices int64 `cbor:"3,keyasint"` // the number of devices in the user's live leases
}
