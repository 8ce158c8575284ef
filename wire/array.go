package wire

import (
	"strconv"
	"time"
)

// Axis is one parameter of a job array, with the values that it takes.
type Axis struct {
	Name   string   `json:"name"`
	Values []string `json:"values"`
	// Table, if nonzero, groups this parameter with the others that have the same Table number,
	// like the columns of a table. They vary together instead of forming all combinations, so each
	// job of the array gets the values from one row. The columns of a table must be adjacent and
	// have the same number of values.
	Table uint32 `json:"table,omitempty"`
	// OmitEmpty drops a command argument that consists only of this parameter's {NAME} placeholder
	// if the value is empty.
	OmitEmpty bool `json:"omit_empty,omitempty"`
}

// ArrayRequest is the body of POST /v1/arrays. It atomically creates one job for each combination
// of values. The response is the Array.
type ArrayRequest struct {
	// Job is the template for every job (member) of the array. {NAME} in its command and
	// environment values is replaced by the member's value for the parameter NAME.
	Job SubmitRequest `json:"job"`
	// Each lists the parameters to vary, with their values. The last parameter, or the last table
	// of parameters that vary together, varies fastest.
	Each []Axis `json:"each"`
	// AtOnce is how many members may run at the same time; 0: no limit.
	AtOnce int `json:"at_once,omitempty"`
	// MaxFails cancels the remaining members once this many have failed. Zero means no limit.
	MaxFails int `json:"max_fails,omitempty"`
}

// ArrayState is the state of a job array as a whole. It also classifies the array's jobs (members)
// for the counts in Array.
type ArrayState string

// The values of ArrayState. Each comment says what the value means for an array, a member or both.
const (
	ArrayQueued    ArrayState = "queued"    // array: no member is running or has ended
	ArrayRunning   ArrayState = "running"   // member: has devices; array: neither queued nor ended
	ArraySucceeded ArrayState = "succeeded" // array: all members succeeded
	ArrayFailed    ArrayState = "failed"    // member: failed or lost; array: ended with such a member
	ArrayCancelled ArrayState = "cancelled" // member: cancelled or killed; array: ended in any other way
)

// ArrayStates returns all states, in the order in which they are shown.
func ArrayStates() []ArrayState {
	return []ArrayState{ArraySucceeded, ArrayFailed, ArrayCancelled, ArrayRunning, ArrayQueued}
}

// Array is the summary of a job array, and the response to GET /v1/arrays/{id}. Its members have
// consecutive IDs that start at the array's own number, so the first member of a-12 is j-12.
type Array struct {
	ID        string     `json:"id"` // "a-12"
	Name      string     `json:"name,omitempty"`
	Submitter string     `json:"submitter"`
	State     ArrayState `json:"state"`
	// Command is the command with its {NAME} placeholders. For an array created by POST
	// /v1/jobs:batch, it is the first job's command.
	Command []string `json:"command"`
	// Axes lists the names of the parameters that vary between the array's jobs, such as "lr" and
	// "seed". It is omitted for the jobs of POST /v1/jobs:batch.
	Axes []string `json:"axes,omitempty"`

	// Size is the number of members, and the sum of the five counts after it.
	Size      int `json:"size"`
	Queued    int `json:"queued"`
	Running   int `json:"running"`
	Succeeded int `json:"succeeded"`
	Failed    int `json:"failed"`
	Cancelled int `json:"cancelled"`
	// CutShort is the number of successful members that exited after being warned of their time
	// limit, so that their work may be incomplete.
	CutShort int `json:"cut_short,omitempty"`

	AtOnce   int `json:"at_once,omitempty"`
	MaxFails int `json:"max_fails,omitempty"`
	// AvoidedHosts lists the hosts on which three of the array's jobs failed because their program,
	// directory or Unix account was missing, and none has started. The remaining jobs go to these
	// hosts only if no other host can run them. It is omitted once the array has ended.
	AvoidedHosts []string `json:"avoided_hosts,omitempty"`
	// SharedHosts lists hosts on which other users' jobs could read the array's secrets. See Job.
	SharedHosts []string `json:"shared_hosts,omitempty"`
	// DiskWarning warns the submitter if they are the largest user of a nearly full disk. See Job.
	DiskWarning string `json:"disk_warning,omitempty"`
	// Repeats is the ID of the job or array that this array reruns. RepeatedBy lists the reruns of
	// this array or of one of its jobs. RepeatedBy is omitted from queue listings and from
	// responses to requests that change something.
	Repeats    string   `json:"repeats,omitempty"`
	RepeatedBy []string `json:"repeated_by,omitempty"`
	// Message is why the rest of the array was cancelled, if it was.
	Message string `json:"message,omitempty"`
	// UnopenedGPU is the warning of the first member that has one. It is omitted from lists of jobs.
	UnopenedGPU *UnopenedGPU `json:"unopened_gpu,omitempty"`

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

// TaskAxis is the only parameter of an array from sbatch. Its values are Slurm's task IDs.
const TaskAxis = "array_task"

// MaxTaskSpans limits the numbers and ranges in the parameter tasks of GET /v1/arrays/{id}/members.
const MaxTaskSpans = 500

// TaskOf returns a member's task ID in the Slurm commands. In an array that is not from sbatch, that
// is its index.
func (a *Array) TaskOf(m *ArrayMember) uint64 {
	if len(a.Axes) == 1 && a.Axes[0] == TaskAxis && len(m.Values) == 1 {
		if task, err := strconv.ParseUint(m.Values[0], 10, 63); err == nil {
			return task
		}
	}
	return uint64(m.Index)
}

// ArrayMember summarizes one job of an array. GET /v1/jobs/{id} returns the full job.
type ArrayMember struct {
	JobID  string   `json:"job_id"`
	Index  int      `json:"index"`            // zero-based number of its combination of values (RC_ARRAY_INDEX)
	Values []string `json:"values,omitempty"` // its parameter values, in the order of Array.Axes
	// Result says which of the Array's counts includes this job, such as "failed". State, ExitCode,
	// Code, Message, Origin and CutShort are copied from the Job.
	Result   ArrayState `json:"result"`
	State    string     `json:"state"`
	ExitCode *int       `json:"exit_code,omitempty"`
	Code     string     `json:"code,omitempty"`
	Message  string     `json:"message,omitempty"`
	Origin   string     `json:"origin,omitempty"`
	CutShort bool       `json:"cut_short,omitempty"`
	// SetupFailed is set if building the job's environment failed, so its program never started.
	SetupFailed bool `json:"setup_failed,omitempty"`

	DeviceID   string     `json:"device_id,omitempty"`
	StartedAt  *time.Time `json:"started_at,omitempty"`
	FinishedAt *time.Time `json:"finished_at,omitempty"`
	// DurationMS is how long it ran, or has run so far, in milliseconds.
	DurationMS int64 `json:"duration_ms,omitempty"`
	Work       *Work `json:"work,omitempty"` // the state of its result files, as in Job

	// LastLine is the last nonblank line of the member's logs, if requested. It has at most
	// MaxLastLine bytes and no control characters. For a line that was redrawn, such as a progress
	// bar, it is the final text. If an exception ended the member, it is the exception's line.
	LastLine string `json:"last_line,omitempty"`
	// LastLineMissing is set if the logs are private or no longer stored, or if the controller
	// could not read them in time.
	LastLineMissing bool `json:"last_line_missing,omitempty"`

	// Logs are the member's logs, if requested. They are omitted for a queued member, and if they
	// are private, too long, or could not be read in time. GET /v1/jobs/{id}/logs then returns
	// them, or the reason.
	Logs *MemberLogs `json:"logs,omitempty"`
}

// MemberLogs is the requested part of the logs that a member of an array has now.
type MemberLogs struct {
	Parts []LogPart `json:"parts,omitempty"`
	// State, Complete and Reason are as in StreamEnd.
	State    string `json:"state,omitempty"`
	Complete bool   `json:"complete,omitempty"`
	Reason   string `json:"reason,omitempty"`
}

// LogPart is a range of a job's logs: either Data, or a number of Missing bytes and the Cause.
type LogPart struct {
	Offset  int64  `json:"offset"`
	Data    []byte `json:"data,omitempty"`
	Stderr  bool   `json:"stderr,omitempty"`
	TimeMS  int64  `json:"time_ms,omitempty"` // when Data was written, in Unix ms, if requested and known
	Missing int64  `json:"missing,omitempty"`
	Cause   string `json:"cause,omitempty"`
}

// MaxLastLine limits ArrayMember.LastLine, in bytes.
const MaxLastLine = 512

// ArrayMembers is the response to GET /v1/arrays/{id}/members.
type ArrayMembers struct {
	Array Array `json:"array"`
	// Members are sorted by ID. Members that have been removed from the job history are omitted.
	Members []ArrayMember `json:"members"`
	// NextCursor is the value of ?cursor= for the next page, and is omitted on the last page. If
	// LastLine or Logs was requested, a page can have fewer members than the limit.
	NextCursor string `json:"next_cursor,omitempty"`
}

// QueuedArray is an array that has not ended, in the response to GET /v1/queue?by_array=true.
type QueuedArray struct {
	Array Array `json:"array"`
	// Next is the array's first job in the queue, or nil if none is queued.
	Next *JobView `json:"next,omitempty"`
}
