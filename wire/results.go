package wire

import (
	"time"

	"rcd/internal/codec"
	"rcd/model"
)

// Work is the state of a job's results across all of its hosts. File names appear only in Notes,
// and only for the job's owner.
type Work struct {
	// Hosts lists the hosts on which the program most recently started, ordered by rank.
	Hosts []string `json:"hosts,omitempty"`
	// Stored is the newest version of the results on the controllers. It is omitted if there is
	// none.
	Stored *StoredResults `json:"stored,omitempty"`
	// OnHosts is set by Client.AddResultsSize, and never by a controller.
	OnHosts *HostResults `json:"on_hosts,omitempty"`
	// Uploading is set while a host is uploading the results of a finished attempt.
	Uploading bool `json:"uploading,omitempty"`
	// Unsaved is the reason code if the results could not be stored, and UnsavedText is the reason
	// for display.
	Unsaved     string `json:"unsaved,omitempty"`
	UnsavedText string `json:"unsaved_text,omitempty"`
	// BoundTo is the only host on which the queued job can start.
	BoundTo    string     `json:"bound_to,omitempty"`
	BoundSince *time.Time `json:"bound_since,omitempty"`
	Notes      []WorkNote `json:"notes,omitempty"`

	// Served is set if hosts send unstored results directly to the jobs that need them. Unsaved
	// then does not pin any job to a host.
	Served bool `json:"served,omitempty"`
	// Sizes were measured at the end of the last attempt, or at its last rc save. Here and below,
	// "the rest" means the files that the job wrote outside its result paths.
	Sizes *model.ResultSizes `json:"sizes,omitempty"`
	// Rest, RestUploading and RestUnsaved correspond to Stored, Uploading and Unsaved, for the
	// files outside the result paths.
	Rest          *StoredResults `json:"rest,omitempty"`
	RestUploading bool           `json:"rest_uploading,omitempty"`
	RestUnsaved   string         `json:"rest_unsaved,omitempty"`
	// Saved is the version stored by the last rc save.
	Saved *StoredResults `json:"saved,omitempty"`
	// FetchFrom is the host that has most of the files that the job needs in order to start and
	// that the controllers do not store.
	FetchFrom string `json:"fetch_from,omitempty"`
	// AwaySince is when the queued job began waiting for files on an unreachable host.
	AwaySince *time.Time `json:"away_since,omitempty"`
}

// LacksRest reports whether the controllers lack the latest version of the files that the job wrote
// outside its result paths. w may be nil.
func (w *Work) LacksRest() bool {
	if w == nil {
		return false
	}
	if w.Rest != nil && (w.Rest.Complete || w.Rest.Files > 0) {
		return !w.Rest.Complete
	}
	return w.Sizes != nil && w.Sizes.RestFiles > 0
}

// StoredVersion describes the results on the controllers, which may consist only of files outside
// the result paths. It returns nil if nothing is stored. w may be nil.
func (w *Work) StoredVersion() *StoredResults {
	switch {
	case w == nil:
		return nil
	case w.Stored != nil || w.Rest == nil || w.Rest.Files == 0:
		return w.Stored
	}
	rest := *w.Rest
	rest.Complete = false
	return &rest
}

// StoredResults describes results on the controllers. On several hosts, Files and Bytes are sums over the ranks.
type StoredResults struct {
	Files   int64     `json:"files"`
	Bytes   int64     `json:"bytes"`
	Attempt uint32    `json:"attempt"` // from 1
	At      time.Time `json:"at"`
	// Complete is set if the job has written nothing since this version was stored.
	Complete bool `json:"complete"`
	// Until is when the controllers will delete the results, unless they run out of space earlier.
	// It is omitted while a job needs the results.
	Until *time.Time `json:"until,omitempty"`
	// RestFiles and RestBytes are set in a Save. They count the files outside the result paths that
	// were not saved.
	RestFiles int64 `json:"rest_files,omitempty"`
	RestBytes int64 `json:"rest_bytes,omitempty"`
	// RestUnsaved is the reason code for not saving those files, as in Work. It is omitted below
	// feature level 6, at which they are never saved.
	RestUnsaved string `json:"rest_unsaved,omitempty"`
}

// HostResults describes the results in the directory of a job. On several hosts, Files and Bytes are sums over the ranks.
type HostResults struct {
	// State is counted, deleted or unknown.
	State string `cbor:"1,keyasint" json:"state"`
	Files int64  `cbor:"2,keyasint,omitempty" json:"files"`
	Bytes int64  `cbor:"3,keyasint,omitempty" json:"bytes"`
	// AtLeast is set if a host could not finish counting in time, so that Files and Bytes are lower
	// bounds.
	AtLeast bool `cbor:"4,keyasint,omitempty" json:"at_least,omitempty"`
	// KeptMS is the host's keep_directories setting, in milliseconds.
	KeptMS int64 `cbor:"5,keyasint,omitempty" json:"-"`
	// Until is when the hosts will delete the results, unless they run out of space earlier. It is
	// omitted until the job has ended.
	Until *time.Time `cbor:"-" json:"until,omitempty"`
	// Protected is set while the hosts will keep an unsuccessful job's results even if their disks
	// fill up.
	Protected *ProtectedResults `cbor:"840,keyasint,omitempty" json:"protected,omitempty"`
	// Unchanged is set if the job has finished without writing a result or, with a mirror, deleting a
	// file. Older hosts never set it.
	Unchanged bool `cbor:"841,keyasint,omitempty" json:"unchanged,omitempty"`
}

// ProtectedResults is the size of everything that a job has written, including files outside its
// result paths.
type ProtectedResults struct {
	Files int64 `cbor:"1,keyasint" json:"files"`
	Bytes int64 `cbor:"2,keyasint" json:"bytes"`
}

// The values of HostResults.State.
const (
	ResultsCounted = "counted"
	ResultsDeleted = "deleted"
	ResultsUnknown = "unknown" // the job has not run, or its host is unreachable or too old
)

// HostResultsFrame returns the frame with the size of the results of a job.
func HostResultsFrame(size HostResults) Frame {
	return Frame{Type: FrameHostResults, Payload: codec.MustMarshal(size)}
}

// HostResults returns the payload of a FrameHostResults.
func (f Frame) HostResults() (HostResults, error) {
	return decodePayload[HostResults](f, FrameHostResults)
}

// WorkNote reports that an attempt started with different files than expected.
type WorkNote struct {
	Attempt uint32    `json:"attempt"` // from 1
	At      time.Time `json:"at"`
	Message string    `json:"message"`
}

// Layers lists the results that are written on top of a job's project snapshot, in the order in
// which they are written.
type Layers struct {
	Layers []model.Layer `json:"layers"`
	// Members is the content of MembersFile, or "" if the job gets no such file.
	Members string `json:"members,omitempty"`
}

// MembersFile is the file that lists the values and state of each array member when a job starts
// with the results of arrays.
const MembersFile = "from/members.csv"

// ResultsReport is a host's report of the outcome of an Upload.
type ResultsReport struct {
	Lease   uint64 `json:"lease"`
	Request uint32 `json:"request,omitempty"`
	// Bundle contains the results. If they could not be stored, Unsaved is the code of a
	// model.Unsaved instead. If neither is set, the job has no results.
	Bundle  *Bundle `json:"bundle,omitempty"`
	Unsaved string  `json:"unsaved,omitempty"`
	// Part is copied from the Upload. Sizes is set if Upload.Served is set and the host could list
	// both parts completely.
	Part  model.Part         `json:"part,omitempty"`
	Sizes *model.ResultSizes `json:"sizes,omitempty"`
}

// ResultsRelease is a host's request for permission to delete its own copy of results that it has
// uploaded.
type ResultsRelease struct {
	Lease uint64 `json:"lease"` // as in the Upload
	// Rest is set if the host also relies on the controllers having model.PartRest.
	Rest bool `json:"rest,omitempty"`
}

// Save is the state of a request to store the results of a running job.
type Save struct {
	Request uint32 `json:"request"`
	// Stored is set once a quorum of controllers has the results. Until then, repeat the GET
	// request.
	Stored *StoredResults `json:"stored,omitempty"`
}

// Codes of errors about results.
const (
	CodeNoResults       = "no_results"        // 409: the job has no directory, or was submitted with no_results
	CodeSourceGone      = "source_gone"       // 409: the results of a source no longer exist, or cannot be used
	CodeUploadNotWanted = "upload_not_wanted" // 409: the attempt is not the last one, or its results are not needed
	CodeResultsChanged  = "results_changed"   // 409: the job has stored a newer version; read its parts again
	CodeSaveFailed      = "save_failed"       // 409: the host could not store the results; the previous version stays
)

// UnstoredResults describes job results that exist on only one host.
type UnstoredResults struct {
	JobID     string `json:"job_id"`
	Submitter string `json:"submitter"`
	// Bytes is omitted if the host has not reported the size.
	Bytes *int64 `json:"bytes,omitempty"`
	// OnlyRest is set if the result paths are stored, so that only the files outside them are
	// unstored.
	OnlyRest bool `json:"only_rest,omitempty"`
	// Needed is set if the job is unfinished, or if an unfinished job needs its results.
	Needed bool `json:"needed,omitempty"`
}

// NamedSources returns the job's SubmitRequest.From, including the paths if the caller may see
// them.
func (j *Job) NamedSources() []string {
	if len(j.FromPaths) > 0 {
		return j.FromPaths
	}
	return j.From
}

// DrainResults lists the first few jobs whose results exist only on a drained host. Drain holds it
// by pointer, so that Drain remains comparable.
type DrainResults struct {
	Uploading []string `json:"uploading,omitempty"` // the host is uploading their results
	Unsaved   []string `json:"unsaved,omitempty"`   // their upload has failed
}

// Pending returns Results, or its zero value.
func (d *Drain) Pending() DrainResults {
	if d.Results == nil {
		return DrainResults{}
	}
	return *d.Results
}
