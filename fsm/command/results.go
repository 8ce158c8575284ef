package command

import "rcd/model"

// ResultsSave requests that the host of a running job stores its results now. The row in the result has the
// number of the request in model.Work.Requested.
type ResultsSave struct {
	// JobRef is the attempt that has sent the request with its token.
	model.JobRef
}

// ResultsReport ends an upload of results. The leader proposes it when a majority has the bundle.
type ResultsReport struct {
	model.JobRef        // the attempt that has written them
	Host         string `cbor:"3,keyasint"`
	// Request is the last request of ResultsSave that the host had received when it began to read; 0: the
	// attempt has ended.
	Request uint32 `cbor:"4,keyasint,omitempty"`
	// Bundle has the results, or Unsaved is why there is none. Without both, the job has no results.
	Bundle  *model.Bundle `cbor:"5,keyasint,omitempty"`
	Unsaved model.Unsaved `cbor:"6,keyasint,omitempty"`
	// Part is what the report is about. For a request of rc save, model.PartRest follows model.PartPaths.
	Part model.Part `cbor:"7,keyasint,omitempty"`
	// Sizes is set if the host could list both parts completely.
	Sizes *model.ResultSizes `cbor:"8,keyasint,omitempty"`
}

// ResultsRelease sets model.Work.LastCopy, before a host deletes results that it has stored.
type ResultsRelease struct {
	model.JobRef
	Host string `cbor:"3,keyasint"`
	Rest bool   `cbor:"4,keyasint"` // model.PartRest must be stored too
}

// ResultsEvict gives up last copies of results, because a job that has not ended needs their room. From
// LevelSavedRest on, it also takes what running jobs have saved outside of their paths.
type ResultsEvict struct {
	Owner   string   `cbor:"1,keyasint"` // see model.OwnerKey
	Evicted []string `cbor:"2,keyasint"` // IDs of bundles
}

// ResultsDelete records the request that hosts delete the directories of a job. It changes nothing without Purge.
type ResultsDelete struct {
	Job uint64 `cbor:"1,keyasint"`
	By  string `cbor:"2,keyasint"`
	// Purge gives up the stored files of the job, on all its hosts.
	Purge bool `cbor:"988,keyasint,omitempty"`
}
