package wire

import (
	"time"

	"rcd/internal/codec"
)

// MaxHostUnfetched is the most directories that one host lists. It lists the largest ones.
const MaxHostUnfetched = 20_000

// UnfetchedRequest requests a list of the results that nobody has fetched or deleted. Automatic
// cleanup keeps these results.
type UnfetchedRequest struct {
	// Submitter is the caller's name. It is ignored if the request's token has a name.
	Submitter string `json:"submitter,omitempty"`
	// User requests another user's results instead of the caller's, and AllUsers requests
	// everybody's. Both require the admin role.
	User     string `json:"user,omitempty"`
	AllUsers bool   `json:"all_users,omitempty"`
	// Host restricts the list to one host, and omits the results on the controllers.
	Host string `json:"host,omitempty"`
	// JobID restricts the list to one job, which need not be in the job history.
	JobID string `json:"job_id,omitempty"`
}

// UnfetchedList is the response to an UnfetchedRequest. It contains no file names.
type UnfetchedList struct {
	Results []UnfetchedResults `json:"results"` // largest first
	// Hosts lists the hosts that were asked, sorted by name.
	Hosts []UnfetchedHost `json:"hosts"`
	// OtherTokenBytes is the size of the unlisted results of jobs that were submitted under the
	// caller's name, but with a token that is not the caller's.
	OtherTokenBytes int64 `json:"other_token_bytes,omitempty"`
}

// UnfetchedResults is a job directory on a host, or a last copy of results on the controllers.
type UnfetchedResults struct {
	JobID string `json:"job_id"` // for a multi-node job, the ID of rank 0
	// Kind is "directory", "earlier_attempt", "not_in_history" or "last_copy".
	Kind string `json:"kind"`
	// Host and LeaseID identify a directory among those of its job. A last copy has neither.
	Host    string `json:"host,omitempty"`
	LeaseID string `json:"lease_id,omitempty"`
	User    string `json:"user,omitempty"` // omitted if the host has not recorded it
	Path    string `json:"path,omitempty"` // of the directory on its host
	// Name and Array are omitted if the job has none, or is not in the job history.
	Name  string `json:"name,omitempty"`
	Array string `json:"array,omitempty"`
	Bytes int64  `json:"bytes"`
	// AgeSeconds is the time since the job or the attempt ended.
	AgeSeconds int64 `json:"age_seconds"`
	// InUse is set if an unfinished job or an upload needs the results, so they cannot be deleted.
	InUse bool `json:"in_use,omitempty"`
	// FetchFlag is the flag that rc fetch needs to download these results: "--unfetched" or "--saved".
	FetchFlag string `json:"fetch_flag,omitempty"`
}

// Age returns the time since the job or the attempt ended.
func (r UnfetchedResults) Age() time.Duration { return time.Duration(r.AgeSeconds) * time.Second }

// The values of UnfetchedResults.Kind.
const (
	UnfetchedDirectory      = "directory" // the directory of the job's last attempt
	UnfetchedEarlierAttempt = "earlier_attempt"
	UnfetchedNotInHistory   = "not_in_history" // the job has left the history, or was lost in a restore
	UnfetchedLastCopy       = "last_copy"      // only the controllers have the results
)

// UnfetchedHost says whether a host has listed all of its unfetched results.
type UnfetchedHost struct {
	Host string `json:"host"`
	// State is "complete", "partial", "measuring" or "host_away". Unless it is
	// "complete", the host may have more results, and Message says why. If it is "measuring",
	// repeat the request.
	State   string `json:"state"`
	Message string `json:"message,omitempty"`
}

// InventoryMeasuring is the value that UnfetchedHost.State has besides InventoryComplete,
// InventoryPartial and InventoryHostAway.
const InventoryMeasuring = "measuring"

// UnfetchedDirectoryRequest names a directory from an UnfetchedList on its host.
type UnfetchedDirectoryRequest struct {
	// Submitter is the caller's name. It is ignored if the request's token has a name.
	Submitter string `json:"submitter,omitempty"`
	// JobID and LeaseID are as in UnfetchedResults.
	JobID   string `json:"job_id"`
	LeaseID string `json:"lease_id,omitempty"`
}

// UnfetchedReceipt reports that the owner has downloaded all results in a directory.
type UnfetchedReceipt struct {
	UnfetchedDirectoryRequest
	// Version is that of the index that the download has used.
	Version string `json:"version"`
}

// UnfetchedOrder tells a host to list its unfetched directories. The host filters them only to
// shorten its reply; the leader decides what the caller may see.
type UnfetchedOrder struct {
	// A directory matches if it has this owner key or this submitter, or if AllUsers is set.
	Owner     string `cbor:"1,keyasint,omitempty"`
	Submitter string `cbor:"2,keyasint,omitempty"`
	AllUsers  bool   `cbor:"3,keyasint,omitempty"`
	// Directory, if not 0, restricts the list to directories with this job number in their names.
	Directory uint64 `cbor:"4,keyasint,omitempty"`
	// Fetched, if set, requests no list. It reports that Owner has downloaded this version (see
	// ServedRead) of the directory that Lease has last used. The host closes the stream afterwards.
	Fetched string `cbor:"5,keyasint,omitempty"`
	Lease   uint64 `cbor:"6,keyasint,omitempty"`
}

// UnfetchedReply is the payload of FrameUnfetched. A listing spans several frames, and only the last
// has a State, which is as in UnfetchedHost.
type UnfetchedReply struct {
	Directories []HostDirectory `cbor:"1,keyasint,omitempty"`
	State       string          `cbor:"2,keyasint,omitempty"`
}

// HostDirectory is a host's description of an unfetched directory.
type HostDirectory struct {
	Directory uint64 `cbor:"1,keyasint"`           // the job number in its name
	Lease     uint64 `cbor:"2,keyasint,omitempty"` // of the last attempt that ran in it
	// Owner and Submitter are "" if the agent that created the directory did not record them.
	Owner     string `cbor:"3,keyasint,omitempty"`
	Submitter string `cbor:"4,keyasint,omitempty"`
	Bytes     int64  `cbor:"5,keyasint,omitempty"`
	AgeMS     int64  `cbor:"6,keyasint,omitempty"`
	InUse     bool   `cbor:"7,keyasint,omitempty"`
	// SetAside is set if a later job or attempt has taken the directory's name.
	SetAside bool `cbor:"8,keyasint,omitempty"`
	// OtherCluster is set if the host belonged to another cluster when the job ran.
	OtherCluster bool `cbor:"9,keyasint,omitempty"`
	// OnlyRest is set if all unfetched files are outside the job's result paths.
	OnlyRest bool `cbor:"10,keyasint,omitempty"`
	// Path is absolute.
	Path string `cbor:"11,keyasint,omitempty"`
}

// UnfetchedFrame returns a frame of the response to an UnfetchedOrder.
func UnfetchedFrame(reply UnfetchedReply) Frame {
	return Frame{Type: FrameUnfetched, Payload: codec.MustMarshal(reply)}
}

// Unfetched returns the payload of a FrameUnfetched.
func (f Frame) Unfetched() (UnfetchedReply, error) {
	return decodePayload[UnfetchedReply](f, FrameUnfetched)
}
