package wire

import "rcd/model"

// AgainRequest is the body of POST /v1/jobs/{id}/again. The new job has the files and the options of the
// earlier one, except for the fields that are given. They mean the same as in a SubmitRequest; null or no
// field keeps the earlier value, and 0, "" or [] removes it.
type AgainRequest struct {
	// Submitter must be that of the earlier job. A token with a name ignores it.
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
	CPUs               *int              `json:"cpus,omitempty"`
	Image              *string           `json:"image,omitempty"` // "" also removes its mounts and its other options
	Mounts             *[]string         `json:"mounts,omitempty"`
	Entrypoint         *string           `json:"entrypoint,omitempty"` // "": none, not that of the image
	Pull               *string           `json:"pull,omitempty"`
	Notify             *[]string         `json:"notify,omitempty"`
	Setup              *string           `json:"setup,omitempty"`
	// Secrets are added to the earlier ones. Those keep no value: each must be in Env again, or in UnsetEnv.
	Secrets []string `json:"secrets,omitempty"`
	// Stdio must be given if the earlier job had a terminal or read its stdin, because input is not stored.
	Stdio *string `json:"stdio,omitempty"`
	// Mirror belongs to Bundle, and is replaced with the files.
	Mirror *model.Mirror `json:"mirror,omitempty"`
	// Volumes replaces all volumes of the earlier job.
	Volumes      *model.Volumes `json:"volumes,omitempty"`
	VolumeSubdir *string        `json:"volume_subdir,omitempty"`
	// Bundle or Files replace the files. One is needed if the earlier job had Files, or if its bundle is gone.
	Bundle *Bundle `json:"bundle,omitempty"`
	Files  bool    `json:"files,omitempty"`
	// Results and NoResults replace each other.
	Results   *[]string `json:"results,omitempty"`
	NoResults *bool     `json:"no_results,omitempty"`
	From      *[]string `json:"from,omitempty"`

	// DeviceID replaces the selector and the numbers of devices and hosts. Selector, GPUs and several Hosts
	// replace named devices, and keep the rest. Each of them takes a job out of its hold, unless Hold is given.
	DeviceID string `json:"device_id,omitempty"`
	Selector string `json:"selector,omitempty"`
	// GPUs is the number of GPUs on each host. With 0, the job runs in a slot, and its selector loses the
	// terms about GPUs.
	GPUs  *int `json:"gpus,omitempty"`
	Count int  `json:"count,omitempty"`
	Hosts int  `json:"hosts,omitempty"`
	// Hold or Job name where the job runs inside. It then has no selector, priority and retries.
	Hold string `json:"hold,omitempty"`
	Job  string `json:"job,omitempty"`

	// The remaining fields never have the value of the earlier job.
	After          []string `json:"after,omitempty"`
	AfterAny       []string `json:"after_any,omitempty"`
	NoWait         bool     `json:"no_wait,omitempty"`
	Rebuild        bool     `json:"rebuild,omitempty"`
	SessionSeconds int64    `json:"session_seconds,omitempty"`
	// Resume starts the new job with the results of the earlier one, which must have ended.
	Resume bool `json:"resume,omitempty"`
	// ResumeSaved is as in SubmitRequest.
	ResumeSaved bool `json:"resume_saved,omitempty"`
}

// ArrayAgainRequest is the body of POST /v1/arrays/{id}/again.
type ArrayAgainRequest struct {
	// Job contains the changes for every member.
	Job AgainRequest `json:"job,omitempty"`
	// Failed selects the members that have not succeeded. They keep their values and their index. The array
	// must have ended.
	Failed bool `json:"failed,omitempty"`
	// Each replaces the values of the axes with these names, and adds the other axes. It excludes Failed.
	// It must have all columns of an earlier table, or none.
	Each     []Axis `json:"each,omitempty"`
	AtOnce   *int   `json:"at_once,omitempty"`
	MaxFails *int   `json:"max_fails,omitempty"`
}

// Resubmitted is the response to POST /v1/arrays/{id}/again. It has either Array or Job.
type Resubmitted struct {
	Array *Array `json:"array,omitempty"`
	// Job is set if only one job of POST /v1/jobs:batch was selected, because that is no array.
	Job *Job `json:"job,omitempty"`
	// RepairedBy is set if the failed members were already repeated with Failed, and one of those jobs has succeeded
	// or has not ended. It is the last array or job that did so. The response to a retry omits it.
	RepairedBy string `json:"repaired_by,omitempty"`
}
