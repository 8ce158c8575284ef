package wire

// Explain is the response to GET /v1/explain. It says which devices a job could use, why it would
// have to wait, and when it would start.
type Explain struct {
	Selector   string   `json:"selector"`
	Matching   []string `json:"matching"`
	Free       []string `json:"free"`
	QueueDepth int      `json:"queue_depth"`

	JobID             string `json:"job_id,omitempty"`    // the queued job in the request, if any
	DeviceID          string `json:"device_id,omitempty"` // the device that the job requests by name
	MaxRuntimeSeconds int64  `json:"max_runtime_seconds,omitempty"`
	VRAMBytes         int64  `json:"vram_bytes,omitempty"` // as in SubmitRequest
	// Parts lists the parts of divided GPUs whose labels match the selector, but which the job
	// cannot get because it does not state its GPU memory. It is set only for a hypothetical job
	// with one device.
	Parts []string `json:"parts,omitempty"`
	// Tolerating lists the matching devices whose time limit allows the requested runtime.
	Tolerating []string `json:"tolerating"`
	// Full and Foreign list matching devices that the job cannot get. Those in Full have most of
	// their memory taken by processes outside rc. Those in Foreign are on hosts that belong to
	// another group (team). Neither kind is in Free.
	Full    []string `json:"full,omitempty"`
	Foreign []string `json:"foreign,omitempty"`
	// Availability maps the ID of each matching device to its availability. DeviceForeign means
	// that this job may not run on the device's host. Unlike Free, the map distinguishes free
	// devices from those reserved for a queued job.
	Availability map[string]Availability `json:"availability,omitempty"`
	// Devices lists the matching devices in the order in which they become available; MoreDevices
	// counts the others.
	Devices       []ExplainedDevice `json:"devices"`
	MoreDevices   int               `json:"more_devices,omitempty"`
	Reasons       []WaitReason      `json:"reasons,omitempty"` // empty: the job would start at once
	ExpectedStart ExpectedStart     `json:"expected_start"`
	// Advice lists up to two option changes that would make the job start much sooner. It is set
	// only if the request asked for advice.
	Advice []Advice `json:"advice,omitempty"`
}

// ExplainedDevice is a device that matches the job in an Explain. CeilingSeconds is the device's
// time limit for jobs, and Tolerates reports whether that limit allows the requested runtime.
type ExplainedDevice struct {
	WaitDevice
	CeilingSeconds int64 `json:"ceiling_seconds,omitempty"`
	Tolerates      bool  `json:"tolerates"`
	// Preemptible is set if the job on the device will be stopped when a regular job needs the
	// device.
	Preemptible bool `json:"preemptible,omitempty"`
	// ClaimedFor is the queued job that gets the device next.
	ClaimedFor string `json:"claimed_for,omitempty"`
	// ReservedFor is the queued job that needs several devices and for which this one is reserved.
	ReservedFor string `json:"reserved_for,omitempty"`
	// UsedOutside names the process outside rc that uses the GPU, if any.
	UsedOutside string `json:"used_outside,omitempty"`
	// Display is set for a display GPU, which a job gets only by naming it or selecting its model.
	// Such a GPU is listed here even if that rule excludes it from Matching.
	Display bool `json:"display,omitempty"`
	// ShortJobsOnly is set if the job skips this GPU, which is kept for jobs that state a time limit.
	// Such a GPU is not in Free.
	ShortJobsOnly bool `json:"short_jobs_only,omitempty"`
}
