package wire

import (
	"time"

	"rcd/internal/codec"
	"rcd/model"
)

// Work is the state of the results of a job, on all its hosts. Only the notes that its owner gets name files.
type Work struct {
	// Hosts are those on which the program has last started, by rank.
	Hosts []string `json:"hosts,omitempty"`
	// Stored is the newest version that the cluster has; omitted if there is none.
	Stored *StoredResults `json:"stored,omitempty"`
	// OnHosts is set by Client.AddResultsSize, and never by a controller.
	OnHosts *HostResults `json:"on_hosts,omitempty"`
	// Uploading: a host stores the results of an attempt that has ended.
	Uploading bool `json:"uploading,omitempty"`
	// Unsaved is the code of the cause for which these are not stored, and UnsavedText the cause in words.
	Unsaved     string `json:"unsaved,omitempty"`
	UnsavedText string `json:"unsaved_text,omitempty"`
	// BoundTo is the only host on which the queued job can start.
	BoundTo    string     `json:"bound_to,omitempty"`
	BoundSince *time.Time `json:"bound_since,omitempty"`
	Notes      []WorkNote `json:"notes,omitempty"`

	// Served: the hosts send what is not stored to the jobs that need it, so Unsaved binds no job.
	Served bool `json:"served,omitempty"`
	// Sizes are those at the end of the last attempt, or at its last rc save. The rest is what the job has written
	// outside of its paths of results.
	Sizes *model.ResultSizes `json:"sizes,omitempty"`
	// Rest, RestUploading and RestUnsaved are Stored, Uploading and Unsaved for the rest.
	Rest          *StoredResults `json:"rest,omitempty"`
	RestUploading bool           `json:"rest_uploading,omitempty"`
	RestUnsaved   string         `json:"rest_unsaved,omitempty"`
	// Saved is the version of the last rc save.
	Saved *StoredResults `json:"saved,omitempty"`
	// FetchFrom is the host with most of the files that the job needs for its start and that no controller has.
	FetchFrom string `json:"fetch_from,omitempty"`
	// AwaySince is since when the queued job has waited for the files of a host that is not in contact.
	AwaySince *time.Time `json:"away_since,omitempty"`
}

// LacksRest reports whether the controllers lack the last state of the rest. w can be nil.
func (w *Work) LacksRest() bool {
	if w == nil {
		return false
	}
	if w.Rest != nil && (w.Rest.Complete || w.Rest.Files > 0) {
		return !w.Rest.Complete
	}
	return w.Sizes != nil && w.Sizes.RestFiles > 0
}

// StoredVersion describes what the controllers have, which may be only the rest; nil: nothing. w can be nil.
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
	// Complete: the job has written nothing since.
	Complete bool `json:"complete"`
	// Until is how long the controllers keep them if they have room; omitted while a job needs them.
	Until *time.Time `json:"until,omitempty"`
	// RestFiles and RestBytes are set in a Save: it has left out that much outside of the paths of results.
	RestFiles int64 `json:"rest_files,omitempty"`
	RestBytes int64 `json:"rest_bytes,omitempty"`
	// RestUnsaved is the code of the cause, as in Work. It is omitted below feature level 6, which saves no rest.
	RestUnsaved string `json:"rest_unsaved,omitempty"`
}

// HostResults describes the results in the directory of a job. On several hosts, Files and Bytes are sums over the ranks.
type HostResults struct {
	// State is counted, deleted or unknown.
	State string `cbor:"1,keyasint" json:"state"`
	Files int64  `cbor:"2,keyasint,omitempty" json:"files"`
	Bytes int64  `cbor:"3,keyasint,omitempty" json:"bytes"`
	// AtLeast: a host could not count all of them in time.
	AtLeast bool `cbor:"4,keyasint,omitempty" json:"at_least,omitempty"`
	// KeptMS is keep_directories of the host.
	KeptMS int64 `cbor:"5,keyasint,omitempty" json:"-"`
	// Until is how long the hosts keep them if they have room; omitted until the job has ended.
	Until *time.Time `cbor:"-" json:"until,omitempty"`
	// Protected is set while hosts keep the results of a job that has not succeeded even on a full disk.
	Protected *ProtectedResults `cbor:"840,keyasint,omitempty" json:"protected,omitempty"`
	// Unchanged is set if the job has finished without writing a result or, with a mirror, deleting a
	// file. Older hosts never set it.
	Unchanged bool `cbor:"841,keyasint,omitempty" json:"unchanged,omitempty"`
}

// ProtectedResults is the size of all that a job has written, also outside of its paths of results.
type ProtectedResults struct {
	Files int64 `cbor:"1,keyasint" json:"files"`
	Bytes int64 `cbor:"2,keyasint" json:"bytes"`
}

// The values of HostResults.State.
const (
	ResultsCounted = "counted"
	ResultsDeleted = "deleted"
	ResultsUnknown = "unknown" // the job has not run, or its host is away or too old
)

// HostResultsFrame returns the frame with the size of the results of a job.
func HostResultsFrame(size HostResults) Frame {
	return Frame{Type: FrameHostResults, Payload: codec.MustMarshal(size)}
}

// HostResults returns the payload of a FrameHostResults.
func (f Frame) HostResults() (HostResults, error) {
	return decodePayload[HostResults](f, FrameHostResults)
}

// WorkNote reports that an attempt has started with other files than expected.
type WorkNote struct {
	Attempt uint32    `json:"attempt"` // from 1
	At      time.Time `json:"at"`
	Message string    `json:"message"`
}

// Layers are the files that a job gets in addition to those of its submit, in the order in which they are written.
type Layers struct {
	Layers []model.Layer `json:"layers"`
	// Members is the content of MembersFile; "": the job has none.
	Members string `json:"members,omitempty"`
}

// MembersFile has the values and states of the members of the arrays whose results a job starts with.
const MembersFile = "from/members.csv"

// ResultsReport is how a host ends an Upload.
type ResultsReport struct {
	Lease   uint64 `json:"lease"`
	Request uint32 `json:"request,omitempty"`
	// Bundle has the results, or Unsaved is the code of a model.Unsaved. Without both, the job has no results.
	Bundle  *Bundle `json:"bundle,omitempty"`
	Unsaved string  `json:"unsaved,omitempty"`
	// Part is that of the Upload. Sizes is set for Upload.Served, if the host could list both parts completely.
	Part  model.Part         `json:"part,omitempty"`
	Sizes *model.ResultSizes `json:"sizes,omitempty"`
}

// ResultsRelease is the request of a host to delete results that it has stored.
type ResultsRelease struct {
	Lease uint64 `json:"lease"` // as in the Upload
	// Rest: the host also counts on the stored model.PartRest.
	Rest bool `json:"rest,omitempty"`
}

// Save is the state of a request to store the results of a running job.
type Save struct {
	Request uint32 `json:"request"`
	// Stored is set when a majority of the controllers has them. Until then, repeat the GET.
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

// UnstoredResults describes the results of a job that only one host has.
type UnstoredResults struct {
	JobID     string `json:"job_id"`
	Submitter string `json:"submitter"`
	// Bytes is omitted if the host has not reported the size.
	Bytes *int64 `json:"bytes,omitempty"`
	// OnlyRest: the paths of results are stored, and these are the files outside of them.
	OnlyRest bool `json:"only_rest,omitempty"`
	// Needed: the job has not ended, or is a source of one that has not.
	Needed bool `json:"needed,omitempty"`
}

// NamedSources returns From of the submit, as far as the caller may see it.
func (j *Job) NamedSources() []string {
	if len(j.FromPaths) > 0 {
		return j.FromPaths
	}
	return j.From
}

// DrainResults names the first jobs whose results are only on a drained host. Drain points to it, and so stays
// comparable.
type DrainResults struct {
	Uploading []string `json:"uploading,omitempty"` // the host is storing them
	Unsaved   []string `json:"unsaved,omitempty"`   // that has failed
}

// Pending returns Results, or its zero value.
func (d *Drain) Pending() DrainResults {
	if d.Results == nil {
		return DrainResults{}
	}
	return *d.Results
}
