package wire

import "rcd/model"

// AgainRequest is the body of POST /v1/jobs/{id}/again, which resubmits a job. The new job inherits
// the files and options of the earlier job, except for the fields that are set here. These have the
// same meaning as in SubmitRequest. A null or absent field keeps the earlier value, and 0, "" or []
// clears it.
type AgainRequest struct {
	// Submitter must match the earlier job's submitter. It is ignored if the request's token has a
	// name, because that name identifies the user.
	Submitter string   `json:"submitter,omitempty"`
	Name      *string  `json:"name,omitempty"`
	Command   []string `json:"command,omitempty"`
	Cwd       *string  `json:"cwd,omitempty"`
	// Env is added to the earlier environment, after the variables in UnsetEnv have been removed.
	Env                map[string]string `json:"env,omitempty"`
	UnsetEnv           []string          `json:"unset_env,omitempty"`
	Priority           *int              `json:"priority,omitempty"`
	MaxRuntimeSeconds  *int64            `json:"max_runtime_seconds,omitempty"`
	IdleTimeoutSeconds *int64            `json:"idle_timeout_seconds,omitempty"`
	Retries            *int              `json:"retries,omitempty"`
	Requeue            *bool             `json:"requeue,omitempty"`
	Preemptible        *bool             `json:"preemptible,omitempty"`
	KeepSeconds        *int64            `json:"keep_seconds,omitempty"`
	MemoryBytes        *int64            `json:"memory_bytes,omitempty"`
	VRAMBytes          *int64            `json:"vram_bytes,omitempty"`
	CPUs               *int              `json:"cpus,omitempty"`
	Image              *string           `json:"image,omitempty"` // "" also clears the mounts and other container options
	Mounts             *[]string         `json:"mounts,omitempty"`
	Entrypoint         *string           `json:"entrypoint,omitempty"` // "" means no entrypoint, not even the image's
	Pull               *string           `json:"pull,omitempty"`
	Notify             *[]string         `json:"notify,omitempty"`
	Setup              *string           `json:"setup,omitempty"`
	// Secrets names further secret variables, in addition to those of the earlier job. The values
	// of the earlier job's secrets are not inherited, so each must be set again in Env or listed in
	// UnsetEnv.
	Secrets []string `json:"secrets,omitempty"`
	// Stdio must be given if the earlier job had a terminal or read its stdin, because input is not stored.
	Stdio *string `json:"stdio,omitempty"`
	// Mirror describes the submitter's local project that Bundle was made from, such as its path.
	// The earlier job's Mirror is replaced whenever this request replaces the job's files.
	Mirror *model.Mirror `json:"mirror,omitempty"`
	// Volumes replaces all volumes of the earlier job.
	Volumes      *model.Volumes `json:"volumes,omitempty"`
	VolumeSubdir *string        `json:"volume_subdir,omitempty"`
	// Bundle (an uploaded project) or Files (files sent to the host once it is chosen) replaces the
	// job's files. One of them is required if the earlier job used Files, or if its uploaded
	// project is no longer stored.
	Bundle *Bundle `json:"bundle,omitempty"`
	Files  bool    `json:"files,omitempty"`
	// Results and NoResults are alternatives: setting one clears the inherited value of the other.
	Results   *[]string `json:"results,omitempty"`
	NoResults *bool     `json:"no_results,omitempty"`
	From      *[]string `json:"from,omitempty"`

	// DeviceID replaces the earlier job's selector and its device and host counts. Conversely,
	// setting Selector, GPUs, or Hosts above 1 drops any devices that the earlier job requested by
	// name, and keeps its other options. If the earlier job ran in a hold (an interactive GPU
	// reservation), any of these fields makes the new job run outside it, unless Hold is set.
	DeviceID string `json:"device_id,omitempty"`
	Selector string `json:"selector,omitempty"`
	// GPUs is the number of GPUs on each host. If it is 0, the job runs without a GPU, in a CPU
	// slot, and the conditions on GPUs are removed from its selector.
	GPUs  *int `json:"gpus,omitempty"`
	Count int  `json:"count,omitempty"`
	Hosts int  `json:"hosts,omitempty"`
	// Hold or Job names the interactive GPU reservation or the running job whose devices the new
	// job shares. The new job then has no selector, priority or retries.
	Hold string `json:"hold,omitempty"`
	Job  string `json:"job,omitempty"`

	// The remaining fields are never inherited from the earlier job.
	After          []string `json:"after,omitempty"`
	AfterAny       []string `json:"after_any,omitempty"`
	NoWait         bool     `json:"no_wait,omitempty"`
	Rebuild        bool     `json:"rebuild,omitempty"`
	SessionSeconds int64    `json:"session_seconds,omitempty"`
	// Resume starts the new job with the results of the earlier one, which must have ended.
	Resume bool `json:"resume,omitempty"`
	// ResumeSaved resumes from the files stored by the last rc save instead of the latest results.
	ResumeSaved bool `json:"resume_saved,omitempty"`
}

// ArrayAgainRequest is the body of POST /v1/arrays/{id}/again.
type ArrayAgainRequest struct {
	// Job contains the changes for every job of the array.
	Job AgainRequest `json:"job,omitempty"`
	// Failed resubmits only the members that did not succeed, with their original values and
	// indexes. The array must have ended.
	Failed bool `json:"failed,omitempty"`
	// Each lists parameters with new values. They replace the array's parameters of the same names,
	// and any others are added. Each cannot be combined with Failed. If some parameters vary
	// together (see Axis.Table), Each must include all of them or none.
	Each     []Axis `json:"each,omitempty"`
	AtOnce   *int   `json:"at_once,omitempty"`
	MaxFails *int   `json:"max_fails,omitempty"`
}

// Resubmitted is the response to POST /v1/arrays/{id}/again. It has either Array or Job.
type Resubmitted struct {
	Array *Array `json:"array,omitempty"`
	// Job is set instead of Array if the array was created by POST /v1/jobs:batch and only one of
	// its jobs was resubmitted, because a single job does not form an array.
	Job *Job `json:"job,omitempty"`
	// RepairedBy is the ID of the latest earlier rerun (an array or a job) of the same failed
	// members. It is set if an earlier request with Failed already resubmitted them, and one of the
	// resubmitted jobs has succeeded or is unfinished. It is omitted from the response to a retried
	// request.
	RepairedBy string `json:"repaired_by,omitempty"`
}
