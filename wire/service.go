package wire

import (
	"time"

	"rcd/model"
)

// ServicePrefix begins the URL path of every service. Each controller serves the service NAME at
// /s/NAME/.
const ServicePrefix = "/s/"

// CallerHeader is the header that tells a service's program the name of the user who sent the
// request.
const CallerHeader = "Rc-Caller"

// ServiceRequest is the body of PUT /v1/services/{name}.
type ServiceRequest struct {
	// Job is submitted each time the service starts. The host replaces {port} in the job's command
	// and environment with the port to listen on, and also sets PORT.
	Job SubmitRequest `json:"job"`
	// Ready is a URL path that must return 2xx before the program gets requests. If Ready is empty,
	// the program gets requests as soon as its port is open.
	Ready string `json:"ready,omitempty"`
	// YieldAfterSeconds is how long the service must go without a request before it sleeps: rc
	// stops it to free its devices for a queued job, until the next request. Zero means that it
	// never sleeps.
	YieldAfterSeconds int64 `json:"yield_after_seconds,omitempty"`
	// Share lists the names of the tokens that may call the service besides its owner, or contains
	// the single entry "all".
	Share []string `json:"share,omitempty"`
}

// Service is a named HTTP server that rc keeps running. Each restart creates a new job.
type Service struct {
	Name  string `json:"name"`
	Owner string `json:"owner"`
	// State is starting, ready, restarting, sleeping, stopped or failed.
	State  string    `json:"state"`
	Reason string    `json:"reason,omitempty"` // why it is in this state
	Since  time.Time `json:"since"`            // when it entered this state
	Path   string    `json:"path"`             // the URL path of the service on every controller
	// StoppedBy names who stopped the service, for display. StopReason is the reason that they
	// gave.
	StoppedBy  string `json:"stopped_by,omitempty"`
	StopReason string `json:"stop_reason,omitempty"`

	Command           []string `json:"command"`
	Image             string   `json:"image,omitempty"`
	Setup             string   `json:"setup,omitempty"`               // see SubmitRequest and PrivateSetup
	Ready             string   `json:"ready,omitempty"`               // see ServiceRequest
	YieldAfterSeconds int64    `json:"yield_after_seconds,omitempty"` // see ServiceRequest
	Share             []string `json:"share,omitempty"`               // see ServiceRequest

	// Job is the ID of the service's newest job. JobState is that job's state, or "" if the job has
	// been removed from the history.
	Job      string `json:"job,omitempty"`
	JobState string `json:"job_state,omitempty"`
	// Devices lists the devices that the service's newest job occupies now.
	Devices []string `json:"devices,omitempty"`
	// EndBy is set if the job took over the devices of an earlier job, such as the service's
	// previous one, and so inherited that job's time limit. It is when the limit expires.
	EndBy *time.Time `json:"end_by,omitempty"`
	// HostLimitSeconds is the time limit that the job's devices impose, if the service has no time
	// limit of its own.
	HostLimitSeconds int64 `json:"host_limit_seconds,omitempty"`
	// KeptBy is the ID of the hold (interactive GPU reservation) that keeps the service's devices
	// reserved after a failed start. The hold lasts until KeptUntil.
	KeptBy    string     `json:"kept_by,omitempty"`
	KeptUntil *time.Time `json:"kept_until,omitempty"`
	// Listener is the address and port on which the program listens on its host. It is returned
	// only to the owner and administrators.
	Listener string `json:"listener,omitempty"`
	// Loading explains why the running job is not ready yet. It is returned only to the owner and
	// administrators.
	Loading string `json:"loading,omitempty"`
	// Unready explains why a program that was ready has been failing its readiness checks for a
	// minute or more.
	Unready string `json:"unready,omitempty"`
	// NoContact is set if the host of the service's job is unreachable, so that calls cannot reach the
	// program.
	NoContact bool `json:"no_contact,omitempty"`
	// LastRequest is the latest request that counted as activity or restarted the service after it
	// was stopped for being idle. It is returned only to the owner. A new leader does not know
	// about requests from before its election.
	LastRequest *ServiceUse `json:"last_request,omitempty"`
	// Replaces is the job of the previous version of the service, if that job had become ready. It
	// is set only in the response to a PUT.
	Replaces string `json:"replaces,omitempty"`
	// FailedStarts is the number of consecutive recent starts that never became ready.
	FailedStarts int `json:"failed_starts,omitempty"`
	// RestartAt is when the next job will be submitted, if State is restarting.
	RestartAt *time.Time `json:"restart_at,omitempty"`
	Warnings  []string   `json:"warnings,omitempty"`
	// SharedHosts lists hosts on which other users' jobs could read the service's secrets (see
	// Job). It is set only in the response to a request that starts the service.
	SharedHosts []string `json:"shared_hosts,omitempty"`
}

// Is reports whether the service is in a state.
func (s *Service) Is(state model.ServiceState) bool { return s.State == state.String() }

// Off reports whether the service starts again only at the request of its owner.
func (s *Service) Off() bool { return s.Is(model.ServiceStopped) || s.Is(model.ServiceFailed) }

// Crashed reports whether the newest job of the service has failed, and is still in the history.
// The end of its log usually shows why.
func (s *Service) Crashed() bool {
	return s.JobState != "" && (s.Is(model.ServiceFailed) || s.Is(model.ServiceRestarting))
}

// StateText returns the state for display. It adds whether the program is unreachable or its probes
// fail, or what the job of a starting service is doing.
func (s *Service) StateText() string {
	switch {
	case s.NoContact:
		return s.State + " (no contact)"
	case s.Unready != "":
		return s.State + " (probes fail)"
	case !s.Is(model.ServiceStarting):
		return s.State
	case s.JobState == model.JobQueued.String():
		return s.State + " (queued)"
	case s.JobState == model.JobRunning.String():
		return s.State + " (loading)"
	}
	return s.State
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
	Submitter string `json:"submitter,omitempty"` // the service's submitter; ignored if the token has a name
}

// ServiceChangeRequest is the body of POST /v1/services/{id}/change. An option that is absent stays as it is.
type ServiceChangeRequest struct {
	ServiceChange
	Share             *[]string `json:"share,omitempty"`               // the new list; empty: only the owner
	YieldAfterSeconds *int64    `json:"yield_after_seconds,omitempty"` // see ServiceRequest
}

// ServiceStopRequest is the body of POST /v1/services/{id}/stop.
type ServiceStopRequest struct {
	ServiceChange
	Reason string `json:"reason,omitempty"` // as in KillRequest
}

// PrivateSetup replaces the setup script of a job or service for everyone but its owner. It is not
// empty, so that a program that copies it into a submission gets a failed build, not a job without
// its environment.
const PrivateSetup = "(private)"
