package wire

import "time"

// Axis is a variable of an array with its values.
type Axis struct {
	Name   string   `json:"name"`
	Values []string `json:"values"`
	// Table makes the axis a column, unless it is 0. The columns with one number must follow each other, and
	// have equally many values. They vary together: a member has the values of one row.
	Table uint32 `json:"table,omitempty"`
	// OmitEmpty: a word of the command that consists only of an empty value gives no argument.
	OmitEmpty bool `json:"omit_empty,omitempty"`
}

// ArrayRequest is the body of POST /v1/arrays. It creates one job for each combination of values, all or
// none. The response is the Array.
type ArrayRequest struct {
	// Job is the job of every member. {NAME} in its command and in the values of its environment is
	// replaced by the member's value of that axis.
	Job SubmitRequest `json:"job"`
	// Each lists the axes. The last axis or table varies fastest.
	Each []Axis `json:"each"`
	// AtOnce is how many members may run at the same time; 0: no limit.
	AtOnce int `json:"at_once,omitempty"`
	// MaxFails is the number of failed members at which the rest is cancelled; 0: no limit.
	MaxFails int `json:"max_fails,omitempty"`
}

// ArrayState is the state of an array, or of a member as its array counts it.
type ArrayState string

// The states of arrays and their members.
const (
	ArrayQueued    ArrayState = "queued"    // an array: no member runs or has ended
	ArrayRunning   ArrayState = "running"   // a member: it has devices; an array: it is not queued and has not ended
	ArraySucceeded ArrayState = "succeeded" // an array: all members have succeeded
	ArrayFailed    ArrayState = "failed"    // a member: failed or lost; an array: it has ended with such a member
	ArrayCancelled ArrayState = "cancelled" // a member: cancelled or killed; an array: it has ended in another way
)

// ArrayStates returns all states, in the order in which they are shown.
func ArrayStates() []ArrayState {
	return []ArrayState{ArraySucceeded, ArrayFailed, ArrayCancelled, ArrayRunning, ArrayQueued}
}

// Array is the summary of an array of jobs, and the response to GET /v1/arrays/{id}. Its members have
// consecutive IDs, from the number in its own ID on.
type Array struct {
	ID        string     `json:"id"` // "a-12"
	Name      string     `json:"name,omitempty"`
	Submitter string     `json:"submitter"`
	State     ArrayState `json:"state"`
	// Command is the command with its {NAME} placeholders. For the jobs of POST /v1/jobs:batch, it is
	// that of the first job.
	Command []string `json:"command"`
	// Axes are the names of the axes; omitted for the jobs of POST /v1/jobs:batch.
	Axes []string `json:"axes,omitempty"`

	// Size is the number of members, and the sum of the five counts after it.
	Size      int `json:"size"`
	Queued    int `json:"queued"`
	Running   int `json:"running"`
	Succeeded int `json:"succeeded"`
	Failed    int `json:"failed"`
	Cancelled int `json:"cancelled"`
	// CutShort is how many of the members that have succeeded have Job.CutShort.
	CutShort int `json:"cut_short,omitempty"`

	AtOnce   int `json:"at_once,omitempty"`
	MaxFails int `json:"max_fails,omitempty"`
	// AvoidedHosts are those on which three members have not found their program, directory or account, and
	// none has started. They get further members only if no other host can. It is omitted after the end of the array.
	AvoidedHosts []string `json:"avoided_hosts,omitempty"`
	// SharedHosts is as in Job.
	SharedHosts []string `json:"shared_hosts,omitempty"`
	// DiskWarning is as in Job.
	DiskWarning string `json:"disk_warning,omitempty"`
	// Repeats and RepeatedBy are as in Job. RepeatedBy includes the jobs that repeat one member, and is omitted in
	// the queue and in the response to a change.
	Repeats    string   `json:"repeats,omitempty"`
	RepeatedBy []string `json:"repeated_by,omitempty"`
	// Message is why the rest of the array was cancelled, if it was.
	Message string `json:"message,omitempty"`

	SubmittedAt time.Time  `json:"submitted_at"`
	FinishedAt  *time.Time `json:"finished_at,omitempty"` // when its last member ended
}

// Ended reports whether all members have ended.
func (a *Array) Ended() bool { return a.Queued+a.Running == 0 }

// Count returns the number of members in a state.
func (a *Array) Count(state ArrayState) int {
	switch state {
	case ArrayQueued:
		return a.Queued
	case ArrayRunning:
		return a.Running
	case ArraySucceeded:
		return a.Succeeded
	case ArrayFailed:
		return a.Failed
	case ArrayCancelled:
		return a.Cancelled
	}
	return 0
}

// ArrayMember is a row in the table of an array. GET /v1/jobs/{id} has the whole job.
type ArrayMember struct {
	JobID  string   `json:"job_id"`
	Index  int      `json:"index"`            // of its combination, from 0, as in RC_ARRAY_INDEX
	Values []string `json:"values,omitempty"` // in the order of Array.Axes
	// Result is how the array counts the member. State, ExitCode, Code, Message, Origin and CutShort are those of its Job.
	Result   ArrayState `json:"result"`
	State    string     `json:"state"`
	ExitCode *int       `json:"exit_code,omitempty"`
	Code     string     `json:"code,omitempty"`
	Message  string     `json:"message,omitempty"`
	Origin   string     `json:"origin,omitempty"`
	CutShort bool       `json:"cut_short,omitempty"`
	// SetupFailed is as in Job.
	SetupFailed bool `json:"setup_failed,omitempty"`

	DeviceID   string     `json:"device_id,omitempty"`
	StartedAt  *time.Time `json:"started_at,omitempty"`
	FinishedAt *time.Time `json:"finished_at,omitempty"`
	// DurationMS is how long it ran, or has run so far, in milliseconds.
	DurationMS int64 `json:"duration_ms,omitempty"`
	Work       *Work `json:"work,omitempty"` // as in Job

	// LastLine is the last line of its output that is not blank, on request. It has at most MaxLastLine
	// bytes and no control characters. Of a line that was redrawn, it is the last state.
	LastLine string `json:"last_line,omitempty"`
	// LastLineMissing: the output is private or no longer stored, or the controller could not read it in time.
	LastLineMissing bool `json:"last_line_missing,omitempty"`
}

// MaxLastLine limits ArrayMember.LastLine, in bytes.
const MaxLastLine = 512

// ArrayMembers is the response to GET /v1/arrays/{id}/members.
type ArrayMembers struct {
	Array Array `json:"array"`
	// Members are in the order of their IDs. Those that the history no longer keeps are left out.
	Members []ArrayMember `json:"members"`
	// NextCursor is the value of ?cursor= for the next page; omitted on the last one. A page with last lines
	// can be shorter than the limit.
	NextCursor string `json:"next_cursor,omitempty"`
}

// QueuedArray is an array that has not ended, in the response to GET /v1/queue?by_array=true.
type QueuedArray struct {
	Array Array `json:"array"`
	// Next is the first of its members in the queue, if it has any.
	Next *JobView `json:"next,omitempty"`
}
