package wire

// DeleteProtocol is the version of the agent protocol from which on hosts know StreamOpen.Delete.
const DeleteProtocol = 8

// PurgeProtocol is the version from which on they know DeleteOrder.Bundle.
const PurgeProtocol = 9

// CodeResultsInUse (409) means that the job has not ended, or is a source of one that has not.
const CodeResultsInUse = "results_in_use"

// DeleteResultsRequest requests that hosts delete the directories of a finished job.
type DeleteResultsRequest struct {
	Submitter string `json:"submitter,omitempty"`
	// Purge also deletes what the controllers have stored: the files of the submit, and the results.
	Purge bool `json:"purge,omitempty"`
}

// ResultsDeletion is the response to a DeleteResultsRequest.
type ResultsDeletion struct {
	JobID string `json:"job_id"`
	// Hosts are those on which an attempt has run, by name. Retired ones are left out.
	Hosts []HostDeletion `json:"hosts"`
	// Purge is set if the request has it.
	Purge *Purge `json:"purge,omitempty"`
}

// Purge is what remains on the controllers of a job's files.
type Purge struct {
	// Controllers have not confirmed the deletion; repeat the request later.
	Controllers []string `json:"controllers,omitempty"`
	// SameFiles are the jobs and services with the very same submit or results, which therefore stay.
	SameFiles []string `json:"same_files,omitempty"`
	// OtherFiles are the owner's other jobs and services with stored files, which may include the same ones.
	OtherFiles []string `json:"other_files,omitempty"`
}

// HostDeletion is what one host has done.
type HostDeletion struct {
	Host string `json:"host"`
	// State is deleted, nothing, deleting, in_use, failed, host_away or old_agent. After deleting, repeat the request.
	State string `json:"state"`
	Bytes int64  `json:"bytes,omitempty"` // that this request has freed
}

// The values of HostDeletion.State.
const (
	DeletionDone     = "deleted"
	DeletionNothing  = "nothing" // the host has no directory of the job
	DeletionRunning  = "deleting"
	DeletionInUse    = "in_use" // by a job, a hold, a copy or an upload
	DeletionFailed   = "failed" // the log of the agent has the cause
	DeletionHostAway = "host_away"
	DeletionOldAgent = "old_agent"
)

// DeleteOrder names the directories that a host deletes. It responds with a FrameHostResults that has the State
// and the Bytes of a HostDeletion.
type DeleteOrder struct {
	Directory uint64 `cbor:"1,keyasint"` // the number in their names
	Owner     string `cbor:"2,keyasint"` // as in StartJob
	// Admin: the request is from an administrator who is not the owner.
	Admin bool `cbor:"3,keyasint,omitempty"`
	// Bundle is the ID of a submit that the host also deletes from its cache, or "".
	Bundle string `cbor:"4,keyasint,omitempty"`
}
