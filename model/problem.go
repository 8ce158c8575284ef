package model

// Problem records a cluster problem that rc status shows, so that the leader can send webhooks when
// the problem begins and ends. It is part of the replicated state, so a new leader can continue
// tracking it.
type Problem struct {
	Code string `cbor:"1,keyasint"`
	// Subject distinguishes problems with the same code. It names a controller, two controllers
	// separated by a space, a host, a device or a service. It is "" for a cluster-wide problem.
	Subject string `cbor:"2,keyasint"`
	Message string `cbor:"3,keyasint"`
	Command string `cbor:"4,keyasint"` // the suggested command, or ""
	// SeenMS is the cluster time at which a leader first saw the problem.
	SeenMS int64 `cbor:"5,keyasint"`
	// Posted is set once a webhook has announced the problem. Only then is a second webhook sent
	// when the problem ends.
	Posted bool `cbor:"6,keyasint"`
}

// Key returns a string that distinguishes the problem from all other current problems.
func (p *Problem) Key() string { return p.Code + " " + p.Subject }
