package command

import "rcd/model"

// ServiceSet creates a service or replaces it, and queues its job. Result.Jobs has that job.
type ServiceSet struct {
	// Spec is the specification of its jobs. Spec.Serves has its name, and Spec.Submitter its owner.
	Spec     model.JobSpec `cbor:"1,keyasint"`
	Identity string        `cbor:"2,keyasint"`           // scope of the caller's token
	Share    []string      `cbor:"3,keyasint,omitempty"` // as in model.Service, in any order
	Evicted  []string      `cbor:"4,keyasint,omitempty"` // as in JobEnqueue
}

// ServiceRef names a service, and who requests a change of it.
type ServiceRef struct {
	Name     string `cbor:"1,keyasint"`
	By       string `cbor:"2,keyasint"` // the submitter; "": the token alone decides
	Identity string `cbor:"3,keyasint"` // scope of the caller's token
	Admin    bool   `cbor:"4,keyasint"` // the caller may stop and remove services of other users
}

// ServiceStart queues a job for a service that has none. Only its owner can request it.
type ServiceStart struct{ ServiceRef }

// ServiceChange sets options of a service without a new job. Only its owner can request it.
type ServiceChange struct {
	ServiceRef
	SetShare      bool     `cbor:"5,keyasint"`
	Share         []string `cbor:"6,keyasint"` // as in ServiceSet
	SetYieldAfter bool     `cbor:"7,keyasint"`
	YieldAfterMS  int64    `cbor:"8,keyasint"` // as in model.Serves
}

// ServiceStop ends the job of a service, and starts no other.
type ServiceStop struct {
	ServiceRef
	Reason string `cbor:"636,keyasint,omitempty"` // as in JobKill
}

// ServiceRemove stops a service and deletes it.
type ServiceRemove struct{ ServiceRef }

// ServiceWake starts a sleeping service because of a request. It changes nothing in other states.
type ServiceWake struct {
	Name string `cbor:"1,keyasint"`
}
