package wire

import "time"

// Token describes a credential: a token, or a short-lived join code that is exchanged for one. Its
// secret is not stored.
type Token struct {
	ID        string     `json:"id"`
	Name      string     `json:"name"` // the user who owns its jobs or, for an agent, the host
	Role      string     `json:"role"`
	CreatedAt time.Time  `json:"created_at"`
	ExpiresAt *time.Time `json:"expires_at,omitempty"` // omitted: never
	CreatedBy string     `json:"created_by"`           // name of the administrator, or ""
	Uses      int        `json:"uses,omitempty"`       // remaining uses of a join code

	LastUsed string `json:"last_used,omitempty"` // a day in UTC, such as 2026-03-01
	Issuer   string `json:"issuer,omitempty"`    // the OpenID Connect provider, if a sign-in created the token
	// BesideSignIn is set if the token has the name of a person who signs in through OpenID
	// Connect, but was not created by a sign-in. Such a token remains valid after the person loses
	// their account at the identity provider.
	BesideSignIn bool `json:"beside_sign_in,omitempty"`
}

// TokenRequest is the body of POST /v1/tokens.
type TokenRequest struct {
	Hash       string `json:"hash"` // SHA-256 of the secret, 64 hexadecimal digits
	Name       string `json:"name"`
	Role       string `json:"role"`
	TTLSeconds int64  `json:"ttl_seconds,omitempty"` // lifetime of the token; 0: unlimited
	Join       bool   `json:"join,omitempty"`        // create a join code to exchange for the token instead

	ValidSeconds int64 `json:"valid_seconds,omitempty"` // lifetime of the join code, up to a week; 0: an hour
	// SameUser confirms that the token is for the user who had this name before. A name that was
	// revoked is otherwise refused with name_revoked.
	SameUser bool `json:"same_user,omitempty"`
}

// TokenCreated is the response to POST /v1/tokens. Pin, Addresses and the token's secret together
// form an invitation to the cluster.
type TokenCreated struct {
	Token
	Pin       string   `json:"pin"` // SHA-256 of the CA's public key
	Addresses []string `json:"addresses"`
}

// JoinRequest is the body of POST /v1/join.
type JoinRequest struct {
	Hash string `json:"hash"` // SHA-256 of the secret of the new token, 64 hexadecimal digits
	// Roles lists the roles that the client can accept. A join code for any other role is not
	// consumed.
	Roles []string `json:"roles,omitempty"`
}

// Joined is the response to POST /v1/join.
type Joined struct {
	Role      string   `json:"role"`
	Name      string   `json:"name"`
	ClusterID string   `json:"cluster_id"`
	Addresses []string `json:"addresses"`
	Secret    string   `json:"secret,omitempty"` // the controllers' shared secret; only for a controller
	// Links are cross-signed certificates that chain the cluster's current CA to the CAs that it
	// has replaced. They are sent only to a controller.
	Links [][]byte `json:"links,omitempty"`
}
