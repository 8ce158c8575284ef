package wire

import "rcd/model"

// ServiceCall is the first message of a stream that carries one HTTP request for a service: from a follower
// to the leader, or from the leader to a host. relay/session/DESIGN.md describes the rest of the stream.
type ServiceCall struct {
	Service string        `cbor:"1,keyasint"`
	Caller  ServiceCaller `cbor:"2,keyasint"`
	// Probe is set for a readiness check (model.Serves.Ready) or a metrics request. Neither counts
	// as service activity.
	Probe bool `cbor:"3,keyasint,omitempty"`
	// Length is the size of the whole HTTP request if the request immediately follows this message.
	// If Length is 0, the sender waits for the receiver to accept the call before it sends the
	// request.
	Length int `cbor:"4,keyasint,omitempty"`
	// WaitMS is how long the leader may wait for one of the service's jobs to accept the request.
	WaitMS int64 `cbor:"5,keyasint,omitempty"`
	// Job is the service's job that the leader has chosen to handle the request. It is set only in
	// messages to a host.
	Job model.JobRef `cbor:"6,keyasint"`
	// Path is the beginning of the escaped URL path, without the query. It is set only in messages
	// to the leader.
	Path string `cbor:"673,keyasint,omitempty"`
}

// ServiceCaller identifies who sent a request to a service, based on the request's token.
type ServiceCaller struct {
	Scope string `cbor:"1,keyasint"` // identifies the token's user, as in model.Job.Identity
	// Name is the token's name or, for a job token, the name of the job's owner. It is empty if the
	// caller's name is unverified.
	Name string `cbor:"2,keyasint,omitempty"`
}

// ServiceRefusal is the reason why a request was not passed to the program of a service.
type ServiceRefusal struct {
	Code    string `cbor:"1,keyasint"` // an API error code
	Message string `cbor:"2,keyasint"`
	// RetryAfterS is the number of seconds after which a retry may succeed. Zero means that
	// retrying will not help until a person fixes the cause.
	RetryAfterS int64 `cbor:"3,keyasint,omitempty"`
	// Steps are like Error.Steps.
	Steps []Step `cbor:"4,keyasint,omitempty"`
	// Stopping is set with CodeNoLeader if the controller is finishing its open requests before it
	// gives up leadership.
	Stopping bool `cbor:"690,keyasint,omitempty"`
}

func (r *ServiceRefusal) Error() string { return r.Message }
