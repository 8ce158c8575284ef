package wire

import (
	"rcd/internal/codec"
	"rcd/model"
)

// ServedRead is a request for results that a host serves. It returns their index, or a range of their data.
type ServedRead struct {
	// Part and Only are from a layer of the reader.
	Part model.LayerPart `cbor:"1,keyasint"`
	Only []string        `cbor:"2,keyasint,omitempty"`
	// Version is that of the index to which the range refers; "" requests the index.
	Version string `cbor:"3,keyasint,omitempty"`
	From    int64  `cbor:"4,keyasint,omitempty"`
	Until   int64  `cbor:"5,keyasint,omitempty"`
	// Verify: after the range, the host checks that the files still have that version.
	Verify bool `cbor:"6,keyasint,omitempty"`
	// Owner is the key of the reader's owner. The leader sets it.
	Owner string `cbor:"7,keyasint,omitempty"`
}

// Fetch is the progress of a starting job that gets results from other hosts.
type Fetch struct {
	From  string `cbor:"1,keyasint,omitempty" json:"from"` // the host that sends now; "": the job fetches nothing
	Bytes int64  `cbor:"2,keyasint,omitempty" json:"bytes"`
	Total int64  `cbor:"3,keyasint,omitempty" json:"total"`
}

// FetchFrame returns the frame with the progress of a fetch.
func FetchFrame(progress Fetch) Frame {
	return Frame{Type: FrameFetch, Payload: codec.MustMarshal(progress)}
}

// Fetch returns the payload of a FrameFetch.
func (f Frame) Fetch() (Fetch, error) { return decodePayload[Fetch](f, FrameFetch) }
