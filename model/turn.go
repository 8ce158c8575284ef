package model

// Turn is what fair turns store about a user with queued jobs or devices. Its jobs in slots have a row of
// their own.
type Turn struct {
	User string `cbor:"1,keyasint"` // see scheduler.PartyOf
	// SinceMS is the uptime at which a job of the user last got devices or, before that, at which the row
	// was created.
	SinceMS int64 `cbor:"2,keyasint"`
	Devices int64 `cbor:"3,keyasint"` // under live leases
}
