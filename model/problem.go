package model

// Problem is a problem of rc status that the leader follows for webhooks. The next leader continues from this row.
type Problem struct {
	Code string `cbor:"1,keyasint"`
	// Subject distinguishes problems with one code: a controller, two with a space between them, a host, a device
	// or a service. It is "" for the cluster.
	Subject string `cbor:"2,keyasint"`
	Message string `cbor:"3,keyasint"`
	Command string `cbor:"4,keyasint"` // the next step, or ""
	// SeenMS is the cluster time at which a leader has first seen it.
	SeenMS int64 `cbor:"5,keyasint"`
	// Posted: it has had a webhook, so its end gets one.
	Posted bool `cbor:"6,keyasint"`
}

// Key identifies the problem while it lasts.
func (p *Problem) Key() string { return p.Code + " " + p.Subject }
