package model

// Problem is a problem shown by rc status that the leader tracks in order to send webhooks. It is
// stored in the lease table so that the next leader can continue tracking it.
type Problem struct {
	Code string `cbor:"1,keyasint"`
	// Subject distinguishes problems with the same code. It names a controller, two controllers
	// separated by a space, a host, a device or a service. It is "" for a cluster-wide problem.
	Subject string `cbor:"2,keyasint"`
	Message string `cbor:"3,keyasint"`
	Command string `cbor:"4,keyasint"` // the suggested command, or ""
	// SeenMS is the cluster time at which a leader first saw the problem.
	SeenMS int64 `cbor:"5,keyasint"`
	// Posted is set if a webhook announced the problem, in which case another announces its end.
	Posted bool `cbor:"6,keyasint"`
}

// Key identifies the problem while it lasts.
func (p *Problem) Key() string { return p.Code + " " + p.Subject }
