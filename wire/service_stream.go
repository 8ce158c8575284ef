package wire

import "rcd/model"

// ServiceCall is the first message of a stream that carries one HTTP request for a service: from a follower
// to the leader, or from the leader to a host. session/DESIGN.md describes the rest of the stream.
type ServiceCall struct {
	Service string        `cbor:"1,keyasint"`
	Caller  ServiceCaller `cbor:"2,keyasint"`
	// Probe: the request is for model.Serves.Ready or for metrics, and is no use of the service.
	Probe bool `cbor:"3,keyasint,omitempty"`
	// Length is the size of the whole request, if it follows at once. With 0, the request follows its admission.
	Length int `cbor:"4,keyasint,omitempty"`
	// WaitMS is how long the leader may wait for a job that admits the request.
	WaitMS int64 `cbor:"5,keyasint,omitempty"`
	// Job is the job that the leader has chosen; only for the host.
	Job model.JobRef `cbor:"6,keyasint"`
	// Path is the start of the escaped path, without the query; only for the leader.
	Path string `cbor:"673,keyasint,omitempty"`
}

// ServiceCaller identifies the token of a request for a service.
type ServiceCaller struct {
	Scope string `cbor:"1,keyasint"` // as model.Job.Identity
	// Name is that of the token, or of the owner of a job's token; "" if the name is only claimed.
	Name string `cbor:"2,keyasint,omitempty"`
}

// ServiceRefusal is the reason why a request was not passed to the program of a service.
type ServiceRefusal struct {
	Code    string `cbor:"1,keyasint"` // of the API
	Message string `cbor:"2,keyasint"`
	// RetryAfterS is the time after which the same request may succeed; 0: it needs a person.
	RetryAfterS int64 `cbor:"3,keyasint,omitempty"`
	// Stopping, with CodeNoLeader: the controller finishes its open requests, and then gives up leadership.
	Stopping bool `cbor:"690,keyasint,omitempty"`
}

func (r *ServiceRefusal) Error() string { return r.Message }
