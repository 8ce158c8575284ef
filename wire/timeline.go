package wire

import "time"

// Timeline is the response to GET /v1/timeline: what each device has done, does, and is expected to do.
type Timeline struct {
	From    time.Time        `json:"from"`
	Now     time.Time        `json:"now"`
	To      time.Time        `json:"to"`
	Devices []DeviceTimeline `json:"devices"` // by ID
}

// DeviceTimeline is the part of one device. Its periods are sorted by Start and overlap only if a job
// continues on a device that is out of the pool.
type DeviceTimeline struct {
	DeviceID string   `json:"device_id"`
	Rack     string   `json:"rack,omitempty"` // of its host
	Periods  []Period `json:"periods"`
}

// Period is a time in which a device was used or out of the pool. It can begin before Timeline.From and
// end after Timeline.To.
type Period struct {
	Kind  PeriodKind `json:"kind"`
	Start time.Time  `json:"start"`
	// End is omitted for what continues now without a time limit. For a running job with a limit, it is
	// the latest end. The deadline of a drain, plus the job's grace period, is also a limit.
	End       *time.Time `json:"end,omitempty"`
	JobID     string     `json:"job_id,omitempty"`
	Array     string     `json:"array,omitempty"` // of which the job is a member
	Submitter string     `json:"submitter,omitempty"`
	// Reason is why the device was out of the pool, or the reason of a hold.
	Reason string `json:"reason,omitempty"`
	// IdleSince is set while the GPUs of a running job are idle.
	IdleSince   *time.Time `json:"idle_since,omitempty"`
	Name        string     `json:"name,omitempty"` // of the job
	Preemptible bool       `json:"preemptible,omitempty"`
	// Hosts and Rank are as in Job.
	Hosts int `json:"hosts,omitempty"`
	Rank  int `json:"rank,omitempty"`
	// PreemptedFor is the job for which this one is expected to be stopped by End.
	PreemptedFor string `json:"preempted_for,omitempty"`
	// Attempt is set, from 1, if the job returned to the queue after this period. The last five are known.
	Attempt int `json:"attempt,omitempty"`
	// State, Code and Message are as in Job, and only set after its end; an attempt has no State. Message is cut
	// after 200 bytes.
	State   string `json:"state,omitempty"`
	Code    string `json:"code,omitempty"`
	Message string `json:"message,omitempty"`
}

// PeriodKind is the kind of a period.
type PeriodKind string

// The kinds of periods. The jobs inside a hold and copies have none of their own.
const (
	PeriodJob      PeriodKind = "job"
	PeriodHold     PeriodKind = "hold"
	PeriodOut      PeriodKind = "out"      // out of the pool
	PeriodExpected PeriodKind = "expected" // of a queued job, if every job runs until its limit
)

// Queue is the response to GET /v1/queue: the next jobs in scheduling order.
type Queue struct {
	Total int       `json:"total"` // number of queued jobs
	Jobs  []JobView `json:"jobs"`
	// With by_array, Arrays are the oldest arrays that have not ended, and MoreArrays counts the others.
	Arrays     []QueuedArray `json:"arrays,omitempty"`
	MoreArrays int           `json:"more_arrays,omitempty"`
}
