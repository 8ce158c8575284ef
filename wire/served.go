package wire

import (
	"rcd/internal/codec"
	"rcd/model"
)

// ServedRead requests a job's result files directly from the host that has them. The response is
// either the list of the files (the index) or a range of their data.
type ServedRead struct {
	// Part identifies the results that an earlier job left on one host, and Only restricts them to
	// certain paths. Both are copied from the list of earlier results (model.Layer) that the
	// requesting job starts with.
	Part model.LayerPart `cbor:"1,keyasint"`
	Only []string        `cbor:"2,keyasint,omitempty"`
	// Version identifies the file list that the byte range From to Until refers to. If Version is
	// empty, the file list itself is requested.
	Version string `cbor:"3,keyasint,omitempty"`
	From    int64  `cbor:"4,keyasint,omitempty"`
	Until   int64  `cbor:"5,keyasint,omitempty"`
	// Verify asks the host to check, after sending the data, that the files have not changed since
	// the file list named by Version was made.
	Verify bool `cbor:"6,keyasint,omitempty"`
	// Owner is the key that identifies the owner of the requesting job. The leader sets it.
	Owner string `cbor:"7,keyasint,omitempty"`
	// Unfetched requests all results in the HostDirectory with Part.Directory and Part.Lease, for
	// its owner. The leader may not know the job, so the host must check that Owner is the owner.
	Unfetched bool `cbor:"8,keyasint,omitempty"`
}

// Fetch is the progress of a starting job that is downloading results from other hosts.
type Fetch struct {
	From  string `cbor:"1,keyasint,omitempty" json:"from"` // the host that is sending, or "" if nothing is being fetched
	Bytes int64  `cbor:"2,keyasint,omitempty" json:"bytes"`
	Total int64  `cbor:"3,keyasint,omitempty" json:"total"`
}

// FetchFrame returns the frame with the progress of a fetch.
func FetchFrame(progress Fetch) Frame {
	return Frame{Type: FrameFetch, Payload: codec.MustMarshal(progress)}
}

// Fetch returns the payload of a FrameFetch.
func (f Frame) Fetch() (Fetch, error) { return decodePayload[Fetch](f, FrameFetch) }
