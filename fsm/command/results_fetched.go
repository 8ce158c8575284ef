package command

import "rcd/model"

// LevelReceipts is the first feature level at which the lease table records downloads of results.
const LevelReceipts = 11

// ResultsFetched records that the owner has downloaded the results of a finished job, or of one rank
// of a multi-node job.
type ResultsFetched struct {
	Job      uint64         `cbor:"1,keyasint"`
	Download model.Download `cbor:"2,keyasint"`
	Digest   string         `cbor:"3,keyasint"` // see model.Receipt
	// Bundle, if set, is the ID of a stored bundle whose files the leader has matched against the
	// receipt. Stored final results count as fetched only through this field.
	Bundle string `cbor:"4,keyasint,omitempty"`
}
