package wire

import "rcd/model"

// A page of results answers, in one request, what a client would otherwise ask about each job with
// several requests and a transfer job. Every part of a response is optional: for whatever is
// missing, the client uses the request for a single job. The format is internal to rc.

// Limits of a page of results.
const (
	// MaxPageJobs is the most jobs in a request.
	MaxPageJobs = 500
	// MaxPageNames is the most files and objects that a request names, over all of its jobs. The
	// request must also fit MaxBody.
	MaxPageNames = 4096
	// MaxPageBytes limits the listings, file contents and objects in a response. A request whose
	// named files add up to more is rejected.
	MaxPageBytes = 8 << 20
	// MaxPageListing is the size of the longest listing of one job: about 5,000 files.
	MaxPageListing = 256 << 10
	// MaxSmallBytes is the most file contents that ResultsQuery.Small adds to one job's listing.
	MaxSmallBytes = 64 << 10
	// MaxUserPages is how many pages a controller serves to one user at a time. More requests wait.
	MaxUserPages = 4
	// MaxPages is how many it serves to all users together.
	MaxPages = 16
	// MaxFetchID is the length of the longest ResultsPageRequest.Fetch.
	MaxFetchID = 64
)

// ResultsPageRequest is the body of POST /v1/results/read.
type ResultsPageRequest struct {
	Submitter string `json:"submitter,omitempty"`
	// Fetch is a random ID that all pages of one command share, so that they have one entry in the
	// audit log. It is required.
	Fetch string         `json:"fetch"`
	Jobs  []ResultsQuery `json:"jobs"` // each job at most once
}

// StoredVersion selects among the results that the controllers store for a job.
type StoredVersion string

// The stored versions.
const (
	StoredNamed StoredVersion = "results" // the paths of --results, as from Client.StoredResults
	StoredAll   StoredVersion = "all"     // as from Client.AllStoredResults
	StoredSaved StoredVersion = "saved"   // as from Client.SavedResults
)

// ResultsQuery says what a page should contain about one job.
type ResultsQuery struct {
	// Job is the exact ID of a job, or of one rank. The host is that of this rank alone.
	Job string `json:"job"`
	// View requests JobResults.View.
	View bool `json:"view,omitempty"`
	// List requests the listing from the job's host.
	List bool `json:"list,omitempty"`
	// Stored, unless it is empty, requests the layer of that version with its manifests and lists.
	Stored StoredVersion `json:"stored,omitempty"`
	// Small adds up to MaxSmallBytes of contents to each of List and Stored, while the page has room.
	Small bool `json:"small,omitempty"`
	// Files requests the contents of regular files that the host has listed earlier. Paths in
	// volumes are not served.
	Files []ListedFile `json:"files,omitempty"`
	// Objects requests objects of the job's stored bundles, such as the data packs of a manifest.
	Objects []BundleObject `json:"objects,omitempty"`
}

// ListedFile is a regular file as it was listed. It is sent only if it still has this size and time.
type ListedFile struct {
	Path     []byte `json:"path" cbor:"1,keyasint"` // relative to the job's directory
	Size     int64  `json:"size" cbor:"2,keyasint"`
	Modified int64  `json:"modified" cbor:"3,keyasint"` // Unix nanoseconds
}

// BundleObject names an object of stored results.
type BundleObject struct {
	Bundle string `json:"bundle"` // model.LayerPart.Bundle
	Sum    string `json:"sum"`
}

// JobResults is the answer to a ResultsQuery. A response is a sequence of these, each written by
// codec.WriteMessage, in any order.
type JobResults struct {
	Job string `cbor:"1,keyasint"`
	// Refused is set, and nothing else, if the job does not exist or the caller may not read it.
	Refused *Error `cbor:"2,keyasint,omitempty"`
	// View is the JSON of the JobView from GET /v1/jobs/{id}.
	View []byte `cbor:"3,keyasint,omitempty"`
	// Host is set if the query has List or Files.
	Host *HostFiles `cbor:"4,keyasint,omitempty"`
	// Layer is set if the query has Stored.
	Layer *model.Layer `cbor:"5,keyasint,omitempty"`
	// Objects contains uncompressed objects by their SHA-256 in hex, which the client must verify.
	// It lacks those that are lost or did not fit.
	Objects map[string][]byte `cbor:"6,keyasint,omitempty"`
	// Full means that part of the answer was omitted for lack of room or time, so a request with fewer
	// jobs may succeed. Omitting the contents that Small adds does not set it.
	Full bool `cbor:"7,keyasint,omitempty"`
}

// HostFiles is a host's answer about a job. The zero value means that a transfer job is needed:
// for example, the job has not finished, or its listing is too long.
type HostFiles struct {
	// Listing is in the format of package resultlist. It is complete and has no failure.
	Listing []byte `cbor:"1,keyasint,omitempty"`
	// Files omits the files that have changed, cannot be read, have several hard links or did not fit.
	Files []FileContents `cbor:"2,keyasint,omitempty"`
	// Deleted is set if the host no longer has the directory. It is the message of the error that
	// matches filecopy.ErrDeleted in a transfer.
	Deleted string `cbor:"3,keyasint,omitempty"`
	// Refused is the rejection that a transfer job would get, such as host_silent.
	Refused *Error `cbor:"4,keyasint,omitempty"`
}

// FileContents is a whole file, which had the listed size and time before and after it was read.
type FileContents struct {
	Path []byte `cbor:"1,keyasint"`
	Data []byte `cbor:"2,keyasint,omitempty"`
}

// MaxJobResults limits an encoded JobResults, and also a whole response. It allows for views,
// layers and the names from the request, in addition to MaxPageBytes.
const MaxJobResults = 2 * MaxPageBytes

// PageOrder is one host's share of a page. It follows a StreamOpen with Page as a message of
// package codec, because it can exceed a frame. The host answers each directory in turn with a
// DirectoryFiles.
type PageOrder struct {
	Directories []DirectoryQuery `cbor:"1,keyasint"`
	// Room is how many bytes the listings and small files may have. Named files do not count.
	Room int64 `cbor:"2,keyasint,omitempty"`
}

// MaxPageOrder limits an encoded PageOrder: the names from a request, and an owner for each job.
const MaxPageOrder = 2 * MaxBody

// DirectoryQuery is the part of a ResultsQuery that a host answers.
type DirectoryQuery struct {
	Directory uint64 `cbor:"1,keyasint"` // see model.Job.DirectoryNumber
	Owner     string `cbor:"2,keyasint"` // see model.OwnerKey
	Lease     uint64 `cbor:"3,keyasint"` // of the last attempt that ran in the directory

	List  bool         `cbor:"4,keyasint,omitempty"`
	Small bool         `cbor:"5,keyasint,omitempty"`
	Files []ListedFile `cbor:"6,keyasint,omitempty"`
}

// DirectoryFiles is the answer to a DirectoryQuery.
type DirectoryFiles struct {
	Found HostFiles `cbor:"1,keyasint"`
	Full  bool      `cbor:"2,keyasint,omitempty"` // see JobResults.Full
}

// PageRoom is the space that is left in a part of a page.
type PageRoom struct{ left, reserved int64 }

// NewPageRoom returns a room of size bytes. TakeSmall cannot use the last half, so that the small
// files of the first jobs do not displace the listings of later ones.
func NewPageRoom(size int64) PageRoom { return PageRoom{left: size, reserved: size / 2} }

// Take uses size bytes, and reports whether they were left.
func (r *PageRoom) Take(size int64) bool { return r.take(size, 0) }

// TakeSmall is Take for the contents of ResultsQuery.Small.
func (r *PageRoom) TakeSmall(size int64) bool { return r.take(size, r.reserved) }

func (r *PageRoom) take(size, leave int64) bool {
	if size > r.left-leave {
		return false
	}
	r.left -= size
	return true
}

// PageOverhead bounds the bytes that encoding adds to each file or object in a page, including an
// object's hash.
const PageOverhead = 80
