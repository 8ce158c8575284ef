package model

// Download says which version of a finished job's results its owner has downloaded completely. If
// the job has --results paths, the download need not include other files.
type Download string

// The versions that can be downloaded.
const (
	DownloadFinal Download = "final" // the results as the job left them
	// DownloadStored is Work.Stored while it is not final, for example because the host was lost.
	DownloadStored Download = "stored"
	DownloadSaved  Download = "saved" // Work.Saved
)

// IsValid reports whether d is one of the Download constants.
func (d Download) IsValid() bool {
	return d == DownloadFinal || d == DownloadStored || d == DownloadSaved
}

// Receipt records a DownloadFinal, so that the leader can repeat it to the host of Work.Run.
type Receipt struct {
	// Digest identifies the downloaded files. The host compares it with the job's directory.
	Digest string `cbor:"1,keyasint"`
	// Serial increases with each receipt for the same host.
	Serial uint64 `cbor:"2,keyasint"`
}
