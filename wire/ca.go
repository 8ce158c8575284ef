package wire

// CA is the response to GET /v1/ca: the certificate authority of the cluster. Neither field is
// secret.
type CA struct {
	Pin         string `json:"pin"`         // SHA-256 of the public key, in hexadecimal digits
	Certificate string `json:"certificate"` // PEM
	// KeyStale is set if the CA has been replaced, and the leader's configuration has a cluster key
	// (the controllers' shared secret) that does not belong to the new CA. That key can no longer
	// be used to add a controller. KeyStale is not set if no key is configured.
	KeyStale bool `json:"key_stale,omitempty"`
}

// CARequest is the body of PUT /v1/ca.
type CARequest struct {
	Secret string `json:"secret"` // the new cluster key, at least 32 characters
}
