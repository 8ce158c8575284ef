package wire

// CA is the response to GET /v1/ca: the certificate authority of the cluster. Neither field is
// secret.
type CA struct {
	Pin         string `json:"pin"`         // SHA-256 of the public key, in hexadecimal digits
	Certificate string `json:"certificate"` // PEM
	// KeyStale is set if the CA has been replaced, but the leader's configuration does not have the
	// cluster key (the controllers' shared secret) that belongs to the new CA. The leader then
	// cannot add controllers.
	KeyStale bool `json:"key_stale,omitempty"`
}

// CARequest is the body of PUT /v1/ca.
type CARequest struct {
	Secret string `json:"secret"` // the new cluster key, at least 32 characters
}
