package wire

import (
	"time"

	"rcd/internal/codec"
	"rcd/internal/text/textfmt"
	"rcd/model"
)

// Work describes a job's results (the files that it created or changed) and where they are stored.
// It covers all of the job's hosts. File names appear only in Notes, and only for the job's owner.
type Work struct {
	// Hosts lists the hosts on which the job's program most recently started. For a multi-node job,
	// they are ordered by rank (the host's index in the job).
	Hosts []string `json:"hosts,omitempty"`
	// Stored is the newest version of the results on the controllers. It is omitted if there is
	// none.
	Stored *StoredResults `json:"stored,omitempty"`
	// OnHosts describes the result files that are on the job's hosts. The client fills it in with
	// Client.AddResultsSize; a controller never sets it.
	OnHosts *HostResults `json:"on_hosts,omitempty"`
	// Uploading is set while a host is uploading the results of a finished attempt.
	Uploading bool `json:"uploading,omitempty"`
	// Unsaved is the reason code if the results could not be stored, and UnsavedText is the reason
	// for display.
	Unsaved     string `json:"unsaved,omitempty"`
	UnsavedText string `json:"unsaved_text,omitempty"`
	// BoundTo is set if the queued job can start on only one host, because the results that it
	// needs are stored there. It names that host.
	BoundTo    string     `json:"bound_to,omitempty"`
	BoundSince *time.Time `json:"bound_since,omitempty"`
	Notes      []WorkNote `json:"notes,omitempty"`
	// OutsideModel is set if the job has written a model beside its project. Only the owner sees it.
	OutsideModel *model.OutsideModel `json:"outside_model,omitempty"`

	// Served is set if results that the controllers lack are sent directly from the host that has
	// them to the jobs that need them. A failed upload (Unsaved) then does not force those jobs to
	// run on that host.
	Served bool `json:"served,omitempty"`
	// Sizes are the sizes of the files that the job wrote, measured at the end of its last run or
	// at its last rc save. In Sizes and in the fields below, "rest" means the files outside the
	// job's result paths (SubmitRequest.Results).
	Sizes *model.ResultSizes `json:"sizes,omitempty"`
	// Rest, RestUploading and RestUnsaved correspond to Stored, Uploading and Unsaved, for the
	// files that the job wrote outside the paths in SubmitRequest.Results.
	Rest          *StoredResults `json:"rest,omitempty"`
	RestUploading bool           `json:"rest_uploading,omitempty"`
	RestUnsaved   string         `json:"rest_unsaved,omitempty"`
	// Saved is the version stored by the last rc save.
	Saved *StoredResults `json:"saved,omitempty"`
	// FetchFrom is set if the job needs files in order to start that the controllers do not store.
	// It names the host that has most of those files.
	FetchFrom string `json:"fetch_from,omitempty"`
	// AwaySince is when the queued job began waiting for files on an unreachable host.
	AwaySince *time.Time `json:"away_since,omitempty"`
}

// LacksRest reports whether the controllers lack the latest version of the files that the job wrote
// outside the paths in SubmitRequest.Results. w may be nil.
func (w *Work) LacksRest() bool {
	if w == nil {
		return false
	}
	if w.Rest != nil && (w.Rest.Complete || w.Rest.Files > 0) {
		return !w.Rest.Complete
	}
	return w.Sizes != nil && w.Sizes.RestFiles > 0
}

// StoredVersion describes the results on the controllers. That is w.Stored or, if only files
// outside the job's result paths are stored, a copy of w.Rest that is marked incomplete. It returns
// nil if nothing is stored. w may be nil.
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

// StoredResults describes a job's result files on the controllers. For a multi-node job, Files and
// Bytes are totals over its hosts.
type StoredResults struct {
	Files   int64     `json:"files"`
	Bytes   int64     `json:"bytes"`
	Attempt uint32    `json:"attempt"` // the run of the job that wrote them, from 1
	At      time.Time `json:"at"`
	// Complete is set if the job has written nothing since this version was stored.
	Complete bool `json:"complete"`
	// Until is when the controllers will delete the results, unless they run out of space earlier.
	// It is omitted while a job needs the results.
	Until *time.Time `json:"until,omitempty"`
	// RestFiles and RestBytes are set only in the response to rc save. They count the unsaved files
	// that the job wrote outside the paths in SubmitRequest.Results.
	RestFiles int64 `json:"rest_files,omitempty"`
	RestBytes int64 `json:"rest_bytes,omitempty"`
	// RestUnsaved is the reason code for not saving the files that RestFiles counts, as in Work. It
	// is omitted if the cluster's feature level is below 6, because such clusters never save those
	// files.
	RestUnsaved string `json:"rest_unsaved,omitempty"`
}

// HostResults describes the result files in a job's directory on its host. For a multi-node job,
// Files and Bytes are totals over its hosts.
type HostResults struct {
	// State is "counted" if Files and Bytes were measured, and otherwise "deleted" or "unknown".
	State string `cbor:"1,keyasint" json:"state"`
	Files int64  `cbor:"2,keyasint,omitempty" json:"files"`
	Bytes int64  `cbor:"3,keyasint,omitempty" json:"bytes"`
	// AtLeast is set if a host could not finish counting in time, so that Files and Bytes are lower
	// bounds.
	AtLeast bool `cbor:"4,keyasint,omitempty" json:"at_least,omitempty"`
	// KeptMS is how long the host keeps the directories of finished jobs (its keep_directories
	// setting), in milliseconds.
	KeptMS int64 `cbor:"5,keyasint,omitempty" json:"-"`
	// Until is when the hosts will delete the results, unless they run out of space earlier. It is
	// omitted until the job has ended.
	Until *time.Time `cbor:"-" json:"until,omitempty"`
	// Protected is never set, because hosts keep all unfetched results. It remains because the API
	// only grows.
	Protected *ProtectedResults `cbor:"840,keyasint,omitempty" json:"protected,omitempty"`
	// Unchanged is set if the job has finished without writing any result file. A job that ran with
	// --mirror must also not have deleted any file.
	Unchanged bool `cbor:"841,keyasint,omitempty" json:"unchanged,omitempty"`
	// Fetched is set if the owner has downloaded everything that the job wrote, and the files have
	// not changed since.
	Fetched bool `cbor:"842,keyasint,omitempty" json:"fetched,omitempty"`
}

// ProtectedResults is the type of HostResults.Protected.
type ProtectedResults struct {
	Files int64 `cbor:"1,keyasint" json:"files"`
	Bytes int64 `cbor:"2,keyasint" json:"bytes"`
}

// The values of HostResults.State.
const (
	ResultsCounted = "counted"
	ResultsDeleted = "deleted"
	ResultsUnknown = "unknown" // the job has not run, or its host is unreachable
)

// HostResultsFrame returns the frame with the size of the results of a job.
func HostResultsFrame(size HostResults) Frame {
	return Frame{Type: FrameHostResults, Payload: codec.MustMarshal(size)}
}

// HostResults returns the payload of a FrameHostResults.
func (f Frame) HostResults() (HostResults, error) {
	return decodePayload[HostResults](f, FrameHostResults)
}

// WorkNote tells the user that one run (attempt) of a job started with different files than
// expected.
type WorkNote struct {
	Attempt uint32    `json:"attempt"` // from 1
	At      time.Time `json:"at"`
	Message string    `json:"message"`
}

// Layers lists the earlier results that a job starts with. The host writes them on top of the job's
// uploaded project, in this order.
type Layers struct {
	Layers []model.Layer `json:"layers"`
	// Members is the CSV text that the host writes to MembersFile, or "" if the job gets no such
	// file.
	Members string `json:"members,omitempty"`
}

// MembersFile is a file in the directory of a job that starts with the results of job arrays
// (--from). It lists the parameter values and the state of each job in those arrays.
const MembersFile = "from/members.csv"

// ResultsReport tells the leader whether a host has stored a job's result files on the controllers,
// as an Upload requested.
type ResultsReport struct {
	Lease   uint64 `json:"lease"`
	Request uint32 `json:"request,omitempty"`
	// Bundle identifies the stored files. If they could not be stored, Unsaved is the reason code
	// (see model.Unsaved) instead. If neither is set, the job has no results.
	Bundle  *Bundle `json:"bundle,omitempty"`
	Unsaved string  `json:"unsaved,omitempty"`
	// Part says which files the report covers, and is copied from the Upload. Sizes is set if
	// Upload.Served is set and the host could list all files, both inside and outside the job's
	// result paths.
	Part  model.Part         `json:"part,omitempty"`
	Sizes *model.ResultSizes `json:"sizes,omitempty"`
}

// ResultsRelease is a host's notice that it is about to delete its own copy of a job's results.
type ResultsRelease struct {
	Lease uint64 `json:"lease"` // identifies the run of the job, as in the Upload
	// Rest makes the request fail unless the controllers also have the files that the job wrote
	// outside its result paths (model.PartRest). Only agents of version 0.10.0 set it.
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
	CodeSourceGone      = "source_gone"       // 409: the earlier job's results no longer exist, or cannot be used
	CodeUploadNotWanted = "upload_not_wanted" // 409: the upload is not from the job's latest run, or is not needed
	CodeResultsChanged  = "results_changed"   // 409: the job has stored a newer version; list its results again
	CodeSaveFailed      = "save_failed"       // 409: the host could not store the results; the previous version stays
)

// UnstoredResults describes job results that exist on only one host.
type UnstoredResults struct {
	JobID     string `json:"job_id"`
	Submitter string `json:"submitter"`
	// Bytes is omitted if the host has not reported the size.
	Bytes *int64 `json:"bytes,omitempty"`
	// OnlyRest is set if the controllers have the paths in SubmitRequest.Results, and lack only the
	// other files that the job wrote.
	OnlyRest bool `json:"only_rest,omitempty"`
	// Needed is set if the job is unfinished, or if an unfinished job needs its results.
	Needed bool `json:"needed,omitempty"`
}

// Text describes the results in one line.
func (u UnstoredResults) Text() string {
	size := "size unknown"
	if u.Bytes != nil {
		size = textfmt.Size(*u.Bytes)
	}
	text := u.Submitter + "'s job " + u.JobID + ": " + size
	if u.OnlyRest {
		text += " outside of --results"
	}
	if u.Needed {
		text += ", needed by an unfinished job"
	}
	return text
}

// NamedSources returns the jobs and arrays whose results the job starts with, as given in
// SubmitRequest.From. It includes their :PATH suffixes if the caller may see them.
func (j *Job) NamedSources() []string {
	if len(j.FromPaths) > 0 {
		return j.FromPaths
	}
	return j.From
}

// DrainResults lists the first few jobs whose results exist only on a host that is drained for
// maintenance. The Drain struct refers to it by pointer, so that Drain values can be compared with
// ==.
type DrainResults struct {
	Uploading []string `json:"uploading,omitempty"` // the host is uploading their results
	Unsaved   []string `json:"unsaved,omitempty"`   // their upload has failed
}

// Pending returns the jobs whose results exist only on the drained host: d.Results, or the zero
// value if that is nil.
func (d *Drain) Pending() DrainResults {
	if d.Results == nil {
		return DrainResults{}
	}
	return *d.Results
}
