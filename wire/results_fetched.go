package wire

// FetchedProtocol is the first version of the agent protocol in which a host can be told that a
// job's owner has downloaded its results (StreamOpen.Fetched).
const FetchedProtocol = 10

// FetchedRequest reports which results of a finished job its owner has downloaded. The format of
// the digests is internal to rc.
type FetchedRequest struct {
	Submitter string `json:"submitter,omitempty"`
	// Stored is the digest of the files that came from the controllers.
	Stored string `json:"stored,omitempty"`
	// Hosts maps each host that supplied files to a digest, which is used instead of Stored for
	// that host. These digests cover the files from both the host and the controllers.
	Hosts map[string]string `json:"hosts,omitempty"`
}

// FetchedOrder tells one host which results of a job its owner has downloaded (see FetchedRequest).
// The host responds by closing the stream.
type FetchedOrder struct {
	Directory uint64 `cbor:"1,keyasint"` // the number in the directory's name
	Owner     string `cbor:"2,keyasint"` // as in StartJob
	Digest    string `cbor:"3,keyasint"`
	// RanksSucceeded is set if a multi-node job succeeded, which no host can tell on its own.
	RanksSucceeded bool `cbor:"4,keyasint,omitempty"`
}
