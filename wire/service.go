package wire

import "time"

// ServicePrefix, followed by the name of a service and a slash, is the path at which every controller serves it.
const ServicePrefix = "/s/"

// CallerHeader is the header in which the program of a service receives the name of the caller.
const CallerHeader = "Rc-Caller"

// ServiceRequest is the body of PUT /v1/services/{name}.
type ServiceRequest struct {
	// Job is submitted for each start. The host replaces {port} in its command and variables, and sets PORT.
	Job SubmitRequest `json:"job"`
	// Ready is a path that must return 2xx before the program gets requests. Without it, the port must be open.
	Ready string `json:"ready,omitempty"`
	// YieldAfterSeconds is the time without a request after which the service sleeps for a queued job; 0: never.
	YieldAfterSeconds int64 `json:"yield_after_seconds,omitempty"`
	// Share are the names of the tokens that can call it besides the owner, or only "all".
	Share []string `json:"share,omitempty"`
}

// Service is a name under which one job after the other serves requests.
type Service struct {
	Name  string `json:"name"`
	Owner string `json:"owner"`
	// State is starting, ready, restarting, sleeping, stopped or failed.
	State  string    `json:"state"`
	Reason string    `json:"reason,omitempty"` // why it is in this state
	Since  time.Time `json:"since"`            // when it entered this state
	Path   string    `json:"path"`             // at which every controller serves it
	// StoppedBy is who has stopped it with a request, for display, and StopReason the reason in that request.
	StoppedBy  string `json:"stopped_by,omitempty"`
	StopReason string `json:"stop_reason,omitempty"`

	Command           []string `json:"command"`
	Image             string   `json:"image,omitempty"`
	Setup             string   `json:"setup,omitempty"`               // see SubmitRequest
	Ready             string   `json:"ready,omitempty"`               // see ServiceRequest
	YieldAfterSeconds int64    `json:"yield_after_seconds,omitempty"` // see ServiceRequest
	Share             []string `json:"share,omitempty"`               // see ServiceRequest

	// Job is the ID of its newest job, and JobState the state of that job, or "" if it was deleted.
	Job      string `json:"job,omitempty"`
	JobState string `json:"job_state,omitempty"`
	// Devices are those that this job holds now.
	Devices []string `json:"devices,omitempty"`
	// EndBy is the end of the time limit that this job has inherited with the devices of an earlier one.
	EndBy *time.Time `json:"end_by,omitempty"`
	// HostLimitSeconds is the time limit that this job has from its devices, because the service has none.
	HostLimitSeconds int64 `json:"host_limit_seconds,omitempty"`
	// KeptBy is the hold that keeps the devices after a failed start, until KeptUntil.
	KeptBy    string     `json:"kept_by,omitempty"`
	KeptUntil *time.Time `json:"kept_until,omitempty"`
	// Listener is the address and port on which the program listens on its host, for its owner and administrators.
	Listener string `json:"listener,omitempty"`
	// Loading is why its running job has not become ready yet, for its owner and administrators.
	Loading string `json:"loading,omitempty"`
	// Unready is why a program that was ready has failed its probes for a minute or more.
	Unready string `json:"unready,omitempty"`
	// LastRequest is the last request that has counted as use or has woken it, for its owner. A new leader
	// does not know earlier ones.
	LastRequest *ServiceUse `json:"last_request,omitempty"`
	// Replaces is the job of the version before, if that had become ready; only in the response to a PUT.
	Replaces string `json:"replaces,omitempty"`
	// FailedStarts counts the last starts in a row that never became ready.
	FailedStarts int `json:"failed_starts,omitempty"`
	// RestartAt is when the next job is submitted, in the state restarting.
	RestartAt *time.Time `json:"restart_at,omitempty"`
	Warnings  []string   `json:"warnings,omitempty"`
	// SharedHosts is as in Job, and only in the response to a request that starts it.
	SharedHosts []string `json:"shared_hosts,omitempty"`
}

// ServiceUse describes a request for a service.
type ServiceUse struct {
	At     time.Time `json:"at"`               // when it arrived
	Caller string    `json:"caller,omitempty"` // the name of its token, if that has one
	Path   string    `json:"path,omitempty"`   // the first 200 bytes, without the query
}

// ServiceList is the response to GET /v1/services.
type ServiceList struct {
	Services []Service `json:"services"` // sorted by name
}

// ServiceChange is the body of a request that starts, stops or removes a service.
type ServiceChange struct {
	Submitter string `json:"submitter,omitempty"` // of the service; tokens with a name ignore it
}

// ServiceChangeRequest is the body of POST /v1/services/{id}/change. An option that is absent stays as it is.
type ServiceChangeRequest struct {
	ServiceChange
	Share             *[]string `json:"share,omitempty"`               // replaces all names; empty: only the owner
	YieldAfterSeconds *int64    `json:"yield_after_seconds,omitempty"` // see ServiceRequest
}

// ServiceStopRequest is the body of POST /v1/services/{id}/stop.
type ServiceStopRequest struct {
	ServiceChange
	Reason string `json:"reason,omitempty"` // as in KillRequest
}
